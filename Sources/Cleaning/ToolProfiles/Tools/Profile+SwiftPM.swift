extension Profile {
  static let swiftPM = Profile(
    name: "SwiftPM", triedWith: "6.3", places: ["$XDG_CACHE_HOME/org.swift.swiftpm"], manifests: ["Package.swift"],
    summary: "a `.build` folder", ownCleaner: "`swift package purge-cache`, for the shared cache",
    layouts: [
      // `swift package resolve` makes no `build.db`. Only the state file records a `swift package edit`.
      Layout(
        signs: [["workspace-state.json", "build.db"], ["workspace-state.json", "checkouts"]],
        whole: Unit(
          locks: ["build.db"],
          keeps: [
            .ifHas("Package.swift"), .ifHas(".git"), .ifFile("workspace-state.json", contains: "\"edited\""),
            .ifCloneChanged("checkouts/*"), .ifOtherThan(swiftPMOutputs),
          ],
          sources: [.sign("../Package.swift"), .inCache],
          holdsClones: true)),
      // The shared cache stays, because its locks lie in the `TMPDIR` of each build.
      Layout(signs: [["=org.swift.swiftpm"]]),
    ])

  /// A folder for a target, such as `x86_64-unknown-linux-gnu`, has a folder for each configuration.
  private static let swiftPMOutputs = [
    "workspace-state.json", "build.db*", "*.yaml", "manifest.*", ".lock", ".buildSystem*", "CACHEDIR.TAG", "artifacts",
    "checkouts", "repositories", "registry", "prebuilts", "plugins", "index-build", "out", "debug", "release",
    "*/debug", "*/release",
  ]
}
