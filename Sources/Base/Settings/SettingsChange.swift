/// The difference between the settings that a process runs with and those that its config file has later.
package struct SettingsChange: Sendable, Equatable {
  /// Names of the settings that take effect at once. A cache is `cache NAME`.
  package private(set) var taken: [String] = []
  /// Names of the settings that wait for the next start.
  package private(set) var waiting: [String] = []
  /// The settings that the process runs with after the change, for the next comparison.
  package private(set) var result: [String: [String]]

  /// Settings that a running process can change. Any other one waits for the next start.
  package static let changeable: Set<String> = [
    "log-level", "debug", "sidecar-share", "quota-backend-bytes", "quota-alarm-manual", "auto-compaction-mode",
    "auto-compaction-retention", "snapshot-count", "strict-reconfig-check", "promote-learners", "cache", "sidecar-tail",
    "sidecar-strip", "sidecar-format", "sidecar-content", "sidecar-callback",
  ]

  package init(from current: [String: [String]], to next: [String: [String]], _ definitions: [SettingDefinition]) {
    result = current
    // The sidecar's parts are started only if there is a cache at the start. They stay when the last cache has gone.
    let hasCaches = current["cache"] != nil
    // An attached sidecar has the cluster's caches, and may name one only for its callback.
    let mayBeAttached = definitions.contains { $0.name == "endpoints" }
    let hasCallback = (next["cache"] ?? []).flatMap(Self.parts).contains { $0.hasPrefix("callback=") }
    let keepsSidecar = hasCaches || (mayBeAttached && hasCallback)
    let hasSidecars = [current, next].allSatisfy { values in
      mayBeAttached || ["cache", "sidecar-api", "sidecar-callback"].contains { values[$0] != nil }
    }
    for definition in definitions where definition.standing == .works {
      let name = definition.name
      if name == "cache", keepsSidecar {
        compareCaches(current["cache"] ?? [], next["cache"] ?? [])
      } else if Self.meaning(current[name], definition) != Self.meaning(next[name], definition) {
        let isSidecar = name == "cache" || name.hasPrefix("sidecar-")
        let isCallbackOfRunningSidecar: Bool = name == "sidecar-callback" && hasSidecars
        let hasItsPart = keepsSidecar || !isSidecar || isCallbackOfRunningSidecar
        if Self.changeable.contains(name), hasItsPart {
          taken.append(name)
          result[name] = next[name]
        } else {
          waiting.append(name)
        }
      }
    }
  }

  package var isEmpty: Bool { taken.isEmpty && waiting.isEmpty }

  private mutating func compareCaches(_ current: [String], _ next: [String]) {
    let removed = current.filter { flag in !next.contains { Self.cacheName($0) == Self.cacheName(flag) } }
    let changed = next.filter { flag in !current.contains { Self.parts(ofCache: $0) == Self.parts(ofCache: flag) } }
    taken += (removed + changed).map { "cache \(Self.cacheName($0))" }
    result["cache"] = next
  }

  private static func cacheName(_ flag: String) -> Substring { flag.prefix { $0 != ":" } }

  /// The order of a policy's settings does not matter.
  private static func parts(ofCache flag: String) -> [Substring] {
    let name = cacheName(flag)
    return [name] + flag.dropFirst(name.count + 1).split(separator: ",").sorted()
  }

  private static func meaning(_ values: [String]?, _ definition: SettingDefinition) -> [String] {
    if definition.kind == .repeated { return values ?? [] }
    // A node with a sidecar opens etcd's default ports only if they are written.
    if definition.kind == .urls { return [values?.last ?? ""] }
    return [values?.last ?? definition.standard ?? ""]
  }
}
