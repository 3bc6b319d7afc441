extension Profile {
  static let npm = Profile(
    name: "npm", triedWith: "10.8", places: ["$npm_config_cache", "$NPM_CONFIG_CACHE", "~/.npm"],
    manifests: ["package.json"],
    summary: "a file of the cache; an installation of `npx`; all of `node_modules`, also from pnpm and Yarn",
    layouts: [
      // Nearly every file has a folder of its own, which npm makes before each write.
      Layout(
        signs: [["_cacache"], ["_npx"]], units: npmFiles(in: "_cacache/") + [Unit(parts: ["_npx/{hash:16}/"])],
        dropsEmptyFolders: true),
      Layout(signs: [["content-v2", "index-v5"]], units: npmFiles(in: ""), dropsEmptyFolders: true),
      // Node opens only the files that it loads. Without the manifest, nothing could be installed again.
      Layout(
        signs: [".package-lock.json", ".modules.yaml", ".yarn-integrity", ".yarn-state.yml"].map {
          ["=node_modules", $0, "../package.json"]
        }, whole: Unit()),
    ])

  private static func npmFiles(in prefix: String) -> [Unit] {
    [
      Unit(parts: ["\(prefix)index-v5/{first:2}/{second:2}/{rest:60}"]),
      // npm downloads a missing archive again. It fails once if an index file names a list of versions that is missing.
      Unit(
        parts: ["\(prefix)content-v2/{algorithm}/{first:2}/{second:2}/{rest}"],
        pointers: .digests("\(prefix)index-v5/{path**}", after: #""integrity":"sha512-"#, names: 3)),
    ]
  }
}
