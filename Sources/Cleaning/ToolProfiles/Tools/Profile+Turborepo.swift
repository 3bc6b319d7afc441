extension Profile {
  static let turborepo = Profile(
    name: "Turborepo", triedWith: "not run", manifests: ["turbo.json", "turbo.jsonc"],
    summary: "the outputs of one task in `.turbo/cache` or in a `cacheDir` that you name, or all of `.turbo`",
    looseUnit: Unit(parts: turborepoTask(in: "")),
    layouts: [
      turborepoFolder(signs: ["=.turbo", "preferences"], since: .v06),
      turborepoFolder(signs: ["=.turbo"], since: .v05),
    ])

  /// A missing archive is a miss, but an archive without its `-meta.json` is an error. A hit may read only the last two.
  private static func turborepoTask(in prefix: String) -> [PathPattern] {
    ["\(prefix){hash:16}.tar.zst", "\(prefix){hash:16}-manifest.json", "\(prefix){hash:16}-meta.json"]
  }

  private static func turborepoFolder(signs: [String], since: Release) -> Layout {
    Layout(
      signs: [signs],
      units: [
        Unit(parts: turborepoTask(in: "cache/"), since: .v05),
        // With `--cache-dir=.turbo`.
        Unit(parts: turborepoTask(in: ""), since: .v07),
      ],
      // `config.json`, which links the project to a remote cache, keeps the folder. `preferences` has the state of the screen.
      whole: Unit(
        keeps: [.ifOtherThan(["cache", "cookies", "daemon", "preferences", "turbo-*.log"])],
        sources: [.sign("../package.json")], interpreters: ["turbo"], since: since))
  }
}
