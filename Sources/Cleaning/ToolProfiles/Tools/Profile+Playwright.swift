extension Profile {
  static let playwright = Profile(
    name: "Playwright", triedWith: "1.66", places: ["$PLAYWRIGHT_BROWSERS_PATH", "$XDG_CACHE_HOME/ms-playwright"],
    summary: "one revision of a browser, which `playwright install` fetches again",
    layouts: [
      // An install wants ffmpeg and both kinds of Chromium, even if they never run. So ffmpeg stays, and the two go together.
      // Playwright's lock is the existence of a folder. The marker protects a browser while it is unpacked.
      Layout(
        signs: [["=ms-playwright"], [".links", "ffmpeg-*"]],
        units: [["chromium", "chromium_headless_shell"], ["firefox"], ["webkit"]].map { names in
          Unit(parts: names.map { "\($0)-{revision}/" }, marker: "INSTALLATION_COMPLETE")
        })
    ])
}
