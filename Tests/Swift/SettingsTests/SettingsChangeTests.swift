import LeaseholdSettings
import Testing

/// What a reload changes, and what waits for the next start.
@Suite struct SettingsChangeTests {
  private func change(_ old: [String: [String]], _ new: [String: [String]]) -> SettingsChange {
    SettingsChange(from: old, to: new, SettingDefinition.node)
  }

  @Test("Changed settings are named, also those that count from the next start")
  func names() {
    let change = change(
      ["name": ["a"], "log-level": ["info"], "metrics": ["basic"]],
      ["name": ["b"], "log-level": ["debug"], "quota-backend-bytes": ["5"]])
    #expect(change.taken == ["quota-backend-bytes", "log-level"])
    #expect(change.waiting == ["name"], "a written default does not count as a change")
    #expect(change.result["name"] == ["a"], "this is what the process goes on with")
    #expect(change.result["log-level"] == ["debug"])
  }

  @Test("A setting that needs a restart is named at each reload until then")
  func waitingSettings() {
    let new = ["name": ["b"]]
    let first = change(["name": ["a"]], new)
    #expect(change(first.result, new).waiting == ["name"])
    #expect(change(first.result, ["name": ["a"]]).isEmpty, "taken back in time")
  }

  @Test("Settings without effect are left out")
  func withoutEffect() {
    #expect(change([:], ["enable-v2": ["true"]]).isEmpty)
  }

  @Test("Caches are compared one by one")
  func caches() {
    let old = ["cache": ["a:ttl=7d,window=1h", "b", "gone:ttl=1d"]]
    let change = change(old, ["cache": ["new", "b:ttl=1d", "a:window=1h,ttl=7d"], "sidecar-beat": ["5s"]])
    #expect(change.taken == ["cache gone", "cache new", "cache b"])
    #expect(change.waiting == ["sidecar-beat"])
    #expect(change.result["cache"] == ["new", "b:ttl=1d", "a:window=1h,ttl=7d"])
  }

  @Test("The first cache needs a restart, but the last one can go and come back")
  func firstCache() {
    let with = ["cache": ["a"], "sidecar-strip": ["/a/"]]
    #expect(change([:], with).waiting == ["cache", "sidecar-strip"])
    #expect(change(with, [:]).taken == ["cache a", "sidecar-strip"])
    #expect(change(change(with, [:]).result, with).taken == ["cache a", "sidecar-strip"])
    #expect(change(with, with.merging(["sidecar-strip": ["/b/"]]) { $1 }).taken == ["sidecar-strip"])
  }

  @Test("Every setting that can change is in the table")
  func changeable() {
    let names = Set(SettingDefinition.node.map(\.name))
    #expect(SettingsChange.changeable.isSubset(of: names))
  }
}
