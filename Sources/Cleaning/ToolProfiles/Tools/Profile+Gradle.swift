extension Profile {
  /// Dependencies and compiled scripts are not units. A warm daemon uses them without opening them, and no lock shows that it
  /// runs: it gives up `modules-2.lock` when another Gradle asks for it.
  static let gradle = Profile(
    name: "Gradle", triedWith: "8.9, 9.3", places: ["$GRADLE_USER_HOME", "~/.gradle"], manifests: gradleScripts,
    summary: "a file of the local build cache; a distribution of the wrapper; a project's `build` or `.gradle`",
    ownCleaner: "Gradle's daily cleanup, which `settings.caches` in a script in `init.d` adjusts",
    ownFiles: OwnFiles(names: ["*.failed", "*.lock", "*.part", "cache.properties"], essentialNames: ["gc.properties"]),
    holds: .downloads,
    layouts: [
      // CI jobs often make the project's `.gradle` the user's home too. Then it counts as a home.
      Layout(signs: [["caches/journal-1"], ["caches/modules-2"]], units: gradleHomeUnits),
      Layout(
        signs: [["=.gradle", "buildOutputCleanup"]],
        whole: Unit(
          keeps: [.ifOtherThan(gradleProjectState)],
          sources: gradleScripts.map { .sign("../\($0)") }, since: .v05)),
      Layout(signs: [["=.gradle"]], units: gradleHomeUnits),
      Layout(signs: [["modules-2/files-2.1"]], units: [gradleBuildCache(in: "build-cache-1/")], holds: .buildResults),
      Layout(signs: [["=build-cache-1"]], units: [gradleBuildCache(in: "")], holds: .buildResults),
      Layout(
        signs: gradleNewOutputs.flatMap { name in gradleBuildSigns.map { ["=build", name, $0] } },
        whole: gradleBuildFolder(since: .v06)),
      Layout(signs: gradleBuildSigns.map { ["=build", $0] }, whole: gradleBuildFolder(since: .v05)),
    ])

  /// Only the mapping of a released Android app can decode its crash reports. A subproject needs no script of its own.
  private static func gradleBuildFolder(since: Release) -> Unit {
    let scripts = ["../*.gradle.kts", "../build.gradle", "../settings.gradle", "../../settings.gradle*"]
    return Unit(
      locks: ["../\(gradleBuildLock)", "../../\(gradleBuildLock)"],
      keeps: [.ifOtherThan(gradleOutputs + gradleNewOutputs), .ifHas("outputs/mapping"), .ifInstalled],
      sources: scripts.map { .sign($0) }, interpreters: ["java"], since: since)
  }

  private static let gradleScripts = ["build.gradle", "build.gradle.kts", "settings.gradle", "settings.gradle.kts"]

  private static let gradleHomeUnits = [
    gradleBuildCache(in: "caches/build-cache-1/"),
    // The wrapper downloads a missing distribution again, and a daemon keeps the jars of its own open. Settings in a
    // distribution may be the user's.
    Unit(
      parts: ["wrapper/dists/{name}/{hash}/"], locks: ["wrapper/dists/{name}/{hash}/*.lck"],
      keeps: ["*/init.d/*.gradle", "*/init.d/*.kts", "*/gradle.properties"].map { .ifHas($0) }, since: .v05),
  ]

  private static let gradleProjectState = [
    "*/fileHashes", "*/gc.properties", "buildOutputCleanup", "checksums", "configuration-cache", "file-system.probe",
    "kotlin", "noVersion", "workspace-id.txt*",
  ]

  private static let gradleBuildSigns = [
    "classes/java", "classes/kotlin", "classes/groovy", "classes/scala", "tmp/jar/MANIFEST.MF",
    "intermediates/incremental", "reports/problems/problems-report.html",
  ]

  /// What Gradle's own plugins and those of Kotlin, Android and Spring Boot write. `install` is missing on purpose: a program
  /// that was started there may have its data there.
  private static let gradleOutputs = [
    "classes", "resources", "generated", "tmp", "libs", "distributions", "scripts", "docs", "reports", "test-results",
    "jacoco", "publications", "pluginDescriptors", "pluginUnderTestMetadata", "generated-sources", "kotlin",
    "kotlin-dsl", "kotlinToolingMetadata", "kspCaches", "snapshot", "intermediates", "outputs", ".transforms",
    "resolvedMainClassName",
  ]

  /// What the plugins for ANTLR, Spring Boot and Protocol Buffers write besides.
  private static let gradleNewOutputs = [
    "generated-src", "bootScripts", "bootJarMainClassName", "bootRunMainClassName", "bootWarMainClassName",
    "extracted-protos", "extracted-include-protos",
  ]

  /// A build holds this lock until it ends.
  private static let gradleBuildLock = ".gradle/buildOutputCleanup/buildOutputCleanup.lock"

  /// Gradle holds the lock between finding a file and reading it, and releases it after the build.
  private static func gradleBuildCache(in prefix: String) -> Unit {
    Unit(parts: ["\(prefix){hash:32}"], locks: ["\(prefix)build-cache-1.lock"])
  }
}
