extension Profile {
  static let nextJS = Profile(
    name: "Next.js", triedWith: "not run", manifests: ["package.json"],
    summary: "all of `.next`, unless it has a standalone server",
    layouts: [
      Layout(signs: nextJSWorkers.map { ["=.next", $0] }, whole: nextJSFolder(since: .v06)),
      Layout(signs: [["=.next"]], whole: nextJSFolder(since: .v05)),
    ])

  /// A deployed site has `.next` and `package.json` too, but no pages to build from. Its server loads each page at its first request.
  private static func nextJSFolder(since: Release) -> Unit {
    Unit(
      locks: ["lock", "dev/lock"], keeps: [.ifOtherThan(nextJSOutputs + nextJSWorkers), .ifInstalled],
      sources: ["app", "pages", "src/app", "src/pages"].map { .sign("../\($0)") },
      interpreters: ["node", "bun", "deno"], since: since)
  }

  /// The scripts with which Turbopack runs PostCSS and the loaders of webpack.
  private static let nextJSWorkers = ["postcss", "transform", "webpack-loaders"].flatMap {
    ["\($0).js", "\($0).js.map"]
  }

  /// `standalone` is missing on purpose: that server works in its own folder, so its data lie there.
  private static let nextJSOutputs = [
    "BUILD_ID", "build", "cache", "dev", "diagnostics", "lock", "node_modules", "server", "static", "trace",
    "trace-build", "turbopack", "types", "package.json", "export-detail.json", "export-marker.json",
    "required-server-files.js*", "*-manifest.js", "*-manifest.json", "*.nft.json", "_events*.json",
  ]
}
