extension Profile {
  static let nextJS = Profile(
    name: "Next.js", triedWith: "not run", summary: "all of `.next`, unless it has a standalone server",
    layouts: [
      // A deployed site has `.next` and `package.json` too, but no pages to build from. Its server loads each page at its first request.
      Layout(
        signs: [["=.next"]],
        whole: Unit(
          locks: ["lock", "dev/lock"], keeps: [.ifOtherThan(nextJSOutputs), .ifInstalled],
          sources: ["app", "pages", "src/app", "src/pages"].map { .sign("../\($0)") },
          interpreters: ["node", "bun", "deno"], isRecent: true))
    ])

  /// `standalone` is missing on purpose: that server works in its own folder, so its data lie there.
  private static let nextJSOutputs = [
    "BUILD_ID", "build", "cache", "dev", "diagnostics", "lock", "node_modules", "server", "static", "trace",
    "trace-build", "turbopack", "types", "package.json", "export-detail.json", "export-marker.json",
    "required-server-files.js*", "*-manifest.js", "*-manifest.json", "*.nft.json", "_events*.json",
  ]
}
