extension Profile {
  static let pnpm = Profile(
    name: "pnpm", triedWith: "10.33", places: ["$PNPM_HOME", "$XDG_DATA_HOME/pnpm", "$XDG_CACHE_HOME/pnpm"],
    manifests: ["package.json"], summary: "a file of the store; a package's metadata",
    layouts: [
      Layout(signs: [["v10/files", "v10/index"]], units: pnpmUnits(in: "")),
      // `PNPM_HOME` also has the programs that were installed globally.
      Layout(
        signs: [["=pnpm", "store"], ["=pnpm", "global"], ["store/v10/files", "global"]], units: pnpmUnits(in: "store/")),
      Layout(signs: [["=pnpm", "metadata-*"]], units: [Unit(parts: ["metadata-v1.3/{package**}.json"])]),
    ])

  /// pnpm downloads a package again if one of its files is missing. It remembers which folders it has made, so empty ones stay.
  /// `links` stays, because projects have symbolic links into it.
  private static func pnpmUnits(in prefix: String) -> [Unit] {
    let index: PathPattern = "\(prefix)v10/index/{start:2}/{package}.json"
    let files = ["", "-exec"].map { ending in
      Unit(
        parts: ["\(prefix)v10/files/{start:2}/{rest:126}\(ending)"], isUsedByLinks: true,
        listedBy: .digests(index, after: #""integrity":"sha512-"#, names: 2))
    }
    return files + [Unit(parts: [index])]
  }
}
