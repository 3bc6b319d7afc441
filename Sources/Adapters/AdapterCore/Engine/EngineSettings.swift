import Primitives

/// How the images of a container engine are kept. Like a folder's settings, they belong to the process that has the engine.
package struct EngineSettings: Hashable, Sendable {
  package struct Problem: Error, Hashable, Sendable {
    package let field: String
    package let detail: String
  }

  package static let table: [CacheSetting] = [
    .init(
      "engine", "text", "none",
      """
      The container engine whose unused images this process deletes: docker, podman or unix://PATH. The settings \
      `exclude`, `hold` and `dry-run` also apply to it.
      """
    ),
    .init("volumes", "list", "none", "Names of the volumes that may be deleted, such as runner-*-cache-*."),
    .init("build-cache", "flag", "true", "Let the container engine prune its build cache that is unused for ttl."),
    .init(
      "engine-disk", "text", "the container engine's data folder",
      "A folder on the disk where the container engine stores its images. `size=free` measures the free space there."),
  ]
  package static let names = table.map(\.name)
  /// The settings of a folder that an engine has too.
  package static let sharedNames = ["exclude", "hold", "dry-run"]

  package var address = ""
  package var excluded: [String] = []
  package var volumes: [String] = []
  package var holdMilliseconds: Int64 = 600_000
  package var prunesBuildCache = true
  package var diskPath: String?
  package var isDryRun = false

  package init() {}

  /// Takes its own from a cache's settings, and ignores the others. A list grows by the new elements.
  package mutating func take(_ settings: [(key: String, value: String)]) throws(Problem) {
    for (name, value) in settings {
      switch name {
      case "engine": address = value
      case "exclude": excluded += Self.list(value)
      case "volumes": volumes += Self.list(value)
      case "engine-disk": diskPath = value
      case "dry-run": isDryRun = try Self.flag(name, value)
      case "build-cache": prunesBuildCache = try Self.flag(name, value)
      case "hold":
        guard let time = DurationText.milliseconds(value) else {
          throw Problem(field: name, detail: "\"\(value)\" is not valid; write a duration such as 30m")
        }
        holdMilliseconds = time
      default: break
      }
    }
  }

  private static func list(_ text: String) -> [String] { text.split(separator: "+").map(String.init) }

  private static func flag(_ name: String, _ text: String) throws(Problem) -> Bool {
    switch text.lowercased() {
    case "true", "yes", "on": return true
    case "false", "no", "off": return false
    default: throw Problem(field: name, detail: "\"\(text)\" is not valid; write true or false")
    }
  }
}
