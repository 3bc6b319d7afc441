extension Profile {
  static let npm = Profile(
    name: "npm", triedWith: "6.14, 10.8", places: ["$npm_config_cache", "$NPM_CONFIG_CACHE", "~/.npm"],
    placeSettings: [
      PlaceSetting(files: ["~/.npmrc", "$npm_config_userconfig", "$NPM_CONFIG_USERCONFIG"], key: "cache")
    ],
    manifests: ["package.json"],
    summary: "a file of the cache; an installation of `npx`; all of `node_modules`, also from pnpm, Yarn, Bun and Deno",
    holds: .downloads,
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
        }, whole: Unit(keeps: nodeKeeps + unlistedPackages, interpreters: nodeInterpreters)),
      Layout(
        signs: ["../package.json", ".deno"].map { ["=node_modules", "../deno.lock", $0] },
        whole: Unit(keeps: nodeKeeps, interpreters: nodeInterpreters, since: .v06)),
      // npm 6 and Bun leave no file of their own in it, and no installer does in a member of a workspace.
      Layout(
        signs: [["=node_modules", "../package.json"]],
        whole: Unit(
          keeps: nodeKeeps + linkedMembers, sources: nodeLockFiles, interpreters: nodeInterpreters, since: .v05)),
    ])

  private static let nodeInterpreters = ["node", "bun", "deno"]
  private static let nodeKeeps: [Unit.Keep] = [.ifInstalled, .ifHidesPackage]
  /// The lists of npm, Yarn 1 and later versions of Yarn.
  private static let unlistedPackages: [Unit.Keep] = [
    .ifPackageUnlisted(in: ".package-lock.json", before: "\"node_modules/", after: "\""),
    .ifPackageUnlisted(in: ".yarn-integrity", before: "\"", after: "@"),
    .ifPackageUnlisted(in: ".yarn-state.yml", before: "\"node_modules/", after: "\""),
  ]
  /// Where the top of a workspace is, seen from a member's `node_modules`.
  private static let workspaceTops = ["../..", "../../.."]

  /// A lock file shows that an installer has worked here. A published package may have a `yarn.lock` or an
  /// `npm-shrinkwrap.json`, so these do not count beside the folder.
  private static let nodeLockFiles: [Unit.Source] = {
    let names = ["package-lock.json", "bun.lock", "bun.lockb"]
    let ofWorkspaces = workspaceTops.flatMap { top in (names + ["yarn.lock", "pnpm-lock.yaml"]).map { "\(top)/\($0)" } }
    return (names.map { "../\($0)" } + ofWorkspaces).map { .sign($0) }
  }()

  /// Such a member has only symbolic links into the top's folder, and following a link leaves no trace of the use.
  private static let linkedMembers: [Unit.Keep] = workspaceTops.flatMap { top in
    [".pnpm", ".bun", ".store"].map { .ifHas("\(top)/node_modules/\($0)") }
  }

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
