extension Profile {
  static let maven = Profile(
    name: "Maven", triedWith: "3.8, 3.9", places: ["~/.m2"],
    placeSettings: [PlaceSetting(files: ["~/.m2/settings.xml"], key: "<localRepository>")], manifests: ["pom.xml"],
    summary: "one version of an artifact, unless it was installed or copied there; all of `target`",
    holds: .downloads,
    layouts: [
      mavenLayout(in: "repository/", signs: [["=.m2"]] + mavenPlugins.map { ["repository/\($0)"] }),
      mavenLayout(in: "", signs: mavenPlugins.map { [$0] }),
      // Java opens a class file only when it first needs the class.
      Layout(
        signs: [["=target", "maven-status"], ["=target", "maven-archiver"], ["=target", "classes", "../pom.xml"]],
        whole: Unit(
          keeps: [.ifOtherThan(mavenOutputs), .ifInstalled], sources: [.sign("../pom.xml")], interpreters: ["java"],
          since: .v05)),
    ])

  /// A repository has no file of its own. Nearly every build fetches this plugin, and its folder outlives its versions.
  /// A split repository has its downloads in `cached`, perhaps sorted by their origin and into releases and snapshots.
  private static let mavenPlugins = ["", "cached/", "cached/*/", "cached/*/*/"].map {
    $0 + "org/apache/maven/plugins/maven-resources-plugin"
  }

  /// What Maven's own plugins and the most common others write.
  private static let mavenOutputs = [
    "classes", "test-classes", "generated-sources", "generated-test-sources", "generated-resources", "maven-status",
    "maven-archiver", "maven-shared-archive-resources", ".plxarc", "archive-tmp", "antrun", "dependency",
    "dependency-maven-plugin-markers", "surefire", "surefire-reports", "failsafe-reports", "site", "reports", "apidocs",
    "javadoc-bundle-options", "maven-javadoc-plugin-stale-data.txt", "checkstyle-*", "jacoco*.exec", "kotlin-ic",
    "project-local-repo", "consumer-*.pom", "*.jar", "*.war", "*.ear", "*.original", "*/WEB-INF",
  ]

  /// What Maven writes beside the files that it downloads.
  private static let mavenNotes = [
    "_maven.repositories", "resolver-status.properties", "m2e-lastUpdated.properties", "maven-metadata-*.xml",
    "*.lastUpdated", "*.md5", "*.sha1", "*.sha256", "*.sha512", "*.part", "*.part.lock", "*-in-progress",
  ]

  private static func mavenLayout(in prefix: String, signs: [[String]]) -> Layout {
    // The marker has a line `FILE>REPOSITORY=` for each file. An installed file has no repository, and Maven takes a file
    // without a line for an installed one. Of a downloaded snapshot, Maven makes an unlisted copy itself.
    let marker = "_remote.repositories"
    let copies = Unit.Keep.ifNotDownloaded(listedIn: marker, except: [marker] + mavenNotes)
    return Layout(
      signs: signs,
      units: [
        // A lock's name has the group with dots, which the path does not give. So each lock of this version number counts.
        // The files exist only with `aether.named.file-lock.deleteLockFiles=false`.
        Unit(
          parts: ["\(prefix){group**}/{artifact}/{version}/"], marker: marker,
          locks: ["\(prefix).locks/*~{version}.lock"],
          keeps: [.ifFile(marker, contains: ">="), .ifHas("maven-metadata-local.xml"), copies])
      ])
  }
}
