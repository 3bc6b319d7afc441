extension Profile {
  static let turborepo = Profile(
    name: "Turborepo", triedWith: "not run", manifests: ["turbo.json", "turbo.jsonc"],
    summary: "the outputs of one task in `.turbo/cache`, or all of `.turbo`",
    layouts: [
      turborepoFolder(signs: ["=.turbo", "preferences"], since: .v06),
      turborepoFolder(signs: ["=.turbo"], since: .v05),
    ])

  private static func turborepoFolder(signs: [String], since: Release) -> Layout {
    Layout(
      signs: [signs],
      units: [
        // A missing archive is a miss, but an archive without its `-meta.json` is an error.
        Unit(
          parts: ["cache/{hash:16}.tar.zst", "cache/{hash:16}-manifest.json", "cache/{hash:16}-meta.json"],
          since: .v05),
        // With `--cache-dir=.turbo`.
        Unit(parts: ["{hash:16}.tar.zst", "{hash:16}-manifest.json", "{hash:16}-meta.json"], since: .v07),
      ],
      // `config.json`, which links the project to a remote cache, keeps the folder. `preferences` has the state of the screen.
      whole: Unit(
        keeps: [.ifOtherThan(["cache", "cookies", "daemon", "preferences", "turbo-*.log"])],
        sources: [.sign("../package.json")], interpreters: ["turbo"], since: since))
  }
}
