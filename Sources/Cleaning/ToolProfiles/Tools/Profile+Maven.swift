extension Profile {
  static let maven = Profile(
    name: "Maven", triedWith: "3.8", places: ["~/.m2"], manifests: ["pom.xml"],
    summary: "one version of an artifact, unless `mvn install` put it there",
    layouts: [
      mavenLayout(in: "repository/", signs: [["=.m2"], ["repository/\(mavenPlugin)"]]),
      mavenLayout(in: "", signs: [[mavenPlugin]]),
    ])

  /// A repository has no file of its own. Nearly every build fetches this plugin, and its folder outlives its versions.
  private static let mavenPlugin = "org/apache/maven/plugins/maven-resources-plugin"

  private static func mavenLayout(in prefix: String, signs: [[String]]) -> Layout {
    Layout(
      signs: signs,
      units: [
        // The marker has a line `FILE>REPOSITORY=` for each file. An installed file has no repository.
        Unit(
          parts: ["\(prefix){group**}/{artifact}/{version}/"], marker: "_remote.repositories",
          keeps: [.ifFile("_remote.repositories", contains: ">="), .ifHas("maven-metadata-local.xml")])
      ])
  }
}
