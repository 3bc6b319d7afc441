extension Profile {
  static let playwright = Profile(
    name: "Playwright", triedWith: "1.66", places: ["$PLAYWRIGHT_BROWSERS_PATH", "$XDG_CACHE_HOME/ms-playwright"],
    summary: "one revision of a browser, which `playwright install` fetches again",
    holds: .downloads,
    layouts: [
      // An install wants ffmpeg and both kinds of Chromium, even if they never run. So ffmpeg stays, and the two go together.
      // Playwright's lock is the existence of a folder. The marker protects a browser while it is unpacked.
      Layout(
        signs: [["=ms-playwright"], [".links", "ffmpeg*"]],
        units: [["chromium", "chromium_headless_shell"], ["firefox"], ["webkit"]].map {
          playwrightBrowser($0, since: .v03)
        } + playwrightVariants.map { playwrightBrowser($0, since: .v05) })
    ])

  /// A system that the newest revision has left behind gets a `special` one. Of two names that fit a folder, the first counts.
  private static let playwrightVariants = [
    ["chromium_tip_of_tree", "chromium_tip_of_tree_headless_shell"], ["chromium_with_symbols"], ["firefox_beta"],
    ["firefox_asan"], ["chromium_headless_shell_{host}_special", "chromium_{host}_special"], ["firefox_{host}_special"],
    ["webkit_{host}_special"],
  ]

  private static func playwrightBrowser(_ names: [String], since: Release) -> Unit {
    Unit(parts: names.map { "\($0)-{revision}/" }, marker: "INSTALLATION_COMPLETE", since: since)
  }
}
