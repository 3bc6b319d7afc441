import Primitives
import TextFormats

/// The settings that the flags of a `leasehold watch` have given, by their names in a cache's configuration.
package struct WatchSettings: Sendable {
  package struct Setting: Hashable, Sendable {
    package let key: String
    package let value: String
  }

  private static let sizeFlags: [Substring: String] = [
    "high": "--max-size", "free": "--min-free", "free-inodes": "--min-free-inodes",
  ]

  package private(set) var all: [Setting] = []

  package init(_ settings: [(key: String, value: String)]) {
    all = settings.map { Setting(key: $0.key, value: $0.value) }
  }

  /// Reads each `name: "value"` in the text of `LocalWatch.File.flags`.
  init(stored text: String) {
    for match in text.matches(of: /([a-z-]+): ("(?:[^"\\]|\\.)*")/) {
      guard case .text(let value)? = try? JSONValue(parsing: Array(match.2.utf8)) else { continue }
      all.append(Setting(key: String(match.1), value: value))
    }
  }

  /// The flags that give these settings, each with its value.
  package var flagGroups: [[String]] { all.flatMap(flags(for:)) }
  package var flags: [String] { Array(flagGroups.joined()) }

  private func flags(for setting: Setting) -> [[String]] {
    switch (setting.key, setting.value) {
    case ("unit-given", _), ("grace", Limits.defaultGrace): return []
    case ("unit", "file") where !all.contains { $0.key == "unit-given" }: return []
    case ("ignore-times", "true"): return [["--ignore-times"]]
    case ("ttl", _), ("grace", _), ("unit", _), ("exclude", _), ("include", _):
      return [["--\(setting.key)", setting.value]]
    case ("size", _):
      let parts = setting.value.split(separator: ";").map { $0.split(separator: "=", maxSplits: 1) }
      let flags = parts.compactMap { part in
        part.count == 2 ? Self.sizeFlags[part[0]].map { [$0, String(part[1])] } : nil
      }
      return flags.count == parts.count ? flags : [["--set", "size=\(setting.value)"]]
    default: return [["--set", "\(setting.key)=\(setting.value)"]]
    }
  }
}
