extension Profile {
  /// Dependencies and compiled scripts are not units. A warm daemon uses them without opening them, and holds `modules-2.lock`
  /// between builds.
  static let gradle = Profile(
    name: "Gradle", triedWith: "9.3", places: ["$GRADLE_USER_HOME", "~/.gradle"],
    manifests: ["build.gradle", "build.gradle.kts", "settings.gradle", "settings.gradle.kts"],
    summary: "a file of the local build cache",
    ownCleaner: "Gradle's daily cleanup, which `settings.caches` in a script in `init.d` adjusts",
    ownFiles: OwnFiles(names: ["*.failed", "*.lock", "*.part", "cache.properties"], essentialNames: ["gc.properties"]),
    layouts: [
      gradleLayout(in: "caches/build-cache-1/", signs: [["=.gradle"], ["caches/journal-1"], ["caches/modules-2"]]),
      gradleLayout(in: "build-cache-1/", signs: [["modules-2/files-2.1"]]),
      gradleLayout(in: "", signs: [["=build-cache-1"]]),
    ])

  private static func gradleLayout(in prefix: String, signs: [[String]]) -> Layout {
    // Gradle holds the lock between finding a file and reading it, and releases it after the build.
    Layout(signs: signs, units: [Unit(parts: ["\(prefix){hash:32}"], locks: ["\(prefix)build-cache-1.lock"])])
  }
}
