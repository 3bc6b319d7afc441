extension Profile {
  static let bun = Profile(
    name: "Bun", triedWith: "1.3",
    places: ["$BUN_INSTALL_CACHE_DIR", "$BUN_INSTALL", "$XDG_CACHE_HOME/.bun", "~/.bun"],
    placeSettings: [PlaceSetting(files: ["$XDG_CONFIG_HOME/.bunfig.toml", "~/.bunfig.toml"], key: "dir")],
    manifests: ["package.json"], summary: "a package of a registry; its list of versions; global programs stay",
    ownCleaner: "`bun pm cache rm` or `bun remove --global`",
    holds: .downloads,
    layouts: [
      Layout(
        signs: [
          ["=.bun"], ["install/cache", "bin/bun"], ["install/cache", "install/global"], ["=bun", "install/cache"],
        ],
        units: bunUnits(in: "install/cache/")),
      // A cache that was moved has no file of its own.
      Layout(signs: [["=*bun-cache"], ["=bun", "../=.cache"]], units: bunUnits(in: "")),
    ])

  /// `links` stays, because projects have symbolic links into it.
  private static func bunUnits(in prefix: String) -> [Unit] {
    // A package from a tarball or from git may be the last copy.
    let unpublished = ["T", "G", "GH"].map { Unit(parts: ["\(prefix)@\($0)@{id}/"], keeps: [.ifHas("package.json")]) }
    // Early versions of Bun have no ending after a package's version.
    let versions = ["{version}@@@1", "{major:1}.{minor}.{patch}", "{major:2}.{minor}.{patch}"]
    let packages = ["@{scope}/{name}", "{name}"].flatMap { name in
      versions.map { version in
        // The link goes first. If it dangles, a script without `node_modules` fails instead of fetching the package.
        Unit(
          parts: ["\(prefix)\(name)/\(version)", "\(prefix)\(name)@\(version)/"], key: "\(prefix)\(name)@\(version)",
          since: .v05, isUsedByLinks: true)
      }
    }
    return unpublished + packages + [Unit(parts: ["\(prefix){package}.npm"])]
  }
}
