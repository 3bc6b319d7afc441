extension Profile {
  /// Conan trusts its database for the folders of each package, and keeps the user's profiles and remotes beside them.
  static let conan = Profile(
    name: "Conan", triedWith: "2.35", places: ["$CONAN_HOME", "~/.conan2"], summary: "nothing",
    ownCleaner: "`conan remove '*' --lru=4w`",
    layouts: [
      // The last list is a folder of packages that `core.cache:storage_path` has moved.
      Layout(signs: [["p/cache.sqlite3"], ["global.conf", "settings.yml"], ["cache.sqlite3", "t"]])
    ])
}
