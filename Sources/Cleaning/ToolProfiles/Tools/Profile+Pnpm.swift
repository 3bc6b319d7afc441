extension Profile {
  static let pnpm = Profile(
    name: "pnpm", triedWith: "7.28, 10.33",
    places: ["$PNPM_HOME", "$XDG_DATA_HOME/pnpm", "$XDG_CACHE_HOME/pnpm", "~/.pnpm-store"],
    placeSettings: ["store-dir", "cache-dir"].map {
      PlaceSetting(files: ["~/.npmrc", "$XDG_CONFIG_HOME/pnpm/rc"], key: $0)
    } + ["storeDir", "cacheDir"].map { PlaceSetting(files: ["$XDG_CONFIG_HOME/pnpm/config.yaml"], key: $0) },
    manifests: ["package.json"], summary: "a file of the store; a package's metadata; an installation of `dlx`",
    holds: .downloads,
    layouts: [
      // The store is `v3` until pnpm 9. pnpm 7 makes the folders in `files` only as it needs them.
      Layout(
        signs: [
          ["v10/files", "v10/index"], ["v11/files", "v11/index.db"], ["v3/files/00"], ["v3/files", "=*store"],
        ],
        units: pnpmUnits(in: "")),
      // `PNPM_HOME` also has the programs that were installed globally. The store may be elsewhere.
      Layout(
        signs: [
          ["=pnpm", "store"], ["=pnpm", "global"], ["store/v10/files", "global"], ["global/5/node_modules"],
          ["global/v11", "global/v11/*/node_modules"],
        ], units: pnpmUnits(in: "store/")),
      Layout(
        signs: [["=pnpm", "metadata*"], ["=pnpm", "v11/metadata*"], ["metadata-v1.3"]],
        units: [Unit(parts: ["metadata-v1.3/{package**}.json"])] + pnpmRecentCaches),
    ])

  private static let pnpmRecentCaches: [Unit] = {
    let endings = ["", "-full", "-v1.1", "-v1.2", "-full-v1.3", "-ff-v1.3"]
    let paths = endings.map { "metadata\($0)/{package**}.json" } + ["v11/metadata*/{package**}.jsonl", "dlx/{key}/"]
    return paths.map { Unit(parts: ["\($0)"], since: .v05) }
  }()

  /// pnpm downloads a package again if one of its files is missing. It remembers which folders it has made, so empty ones stay.
  /// `links` stays, because projects have symbolic links into it. So does the index of `v11`, which is one database.
  private static func pnpmUnits(in prefix: String) -> [Unit] {
    let lists = Unit.Pointers.digests(
      "\(prefix)v{layout}/{folder}/{start:2}/{package}.json", after: #""integrity":"sha512-"#, names: 2)
    let files = ["v10", "v11", "v3"].flatMap { store in
      ["", "-exec"].map { ending in
        Unit(
          parts: ["\(prefix)\(store)/files/{start:2}/{rest:126}\(ending)"], since: store != "v10" ? .v05 : .v03,
          isUsedByLinks: true, listedBy: lists)
      }
    }
    return files + [
      Unit(parts: ["\(prefix)v10/index/{start:2}/{package}.json"]),
      Unit(parts: ["\(prefix)v3/files/{start:2}/{package}-index.json"], since: .v05),
    ]
  }
}
