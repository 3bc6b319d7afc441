import Foundation
import ShortForm
import Testing

/// Years of weekends, nights, holidays, restarts, unreadable logs, changed policies and bursts, with the shipped policy.
/// `YEAR_SEEDS=100` runs more years of each kind, and `YEAR_FIRST_SEED=7` begins with another one.
@Suite(.serialized, .long) struct YearTests {
  private static let setups: [Year.Setup] = [
    .init(description: "a node that is upgraded", beginsOld: true),
    .init(description: "a node that follows a log", followsLog: true),
    .init(description: "two sidecars", store: .cluster),
    .init(description: "etcd", store: .etcd),
    .init(description: "a size limit", highBytes: 120_000),
    .init(description: "a small disk", diskBytes: 160_000),
    .init(description: "a small quota", quotaBytes: 150_000),
    .init(description: "a server that registers its blobs", registersHourly: true),
  ]

  private static let days: Int64 = ShortForm.choose(30, otherwise: 365)

  private static var seeds: Range<UInt64> {
    let environment = ProcessInfo.processInfo.environment
    let first = environment["YEAR_FIRST_SEED"].flatMap(UInt64.init) ?? 1
    return first..<first + (environment["YEAR_SEEDS"].flatMap(UInt64.init) ?? 1)
  }

  @Test("What is used stays, and what is unused goes", arguments: setups.indices)
  func years(_ place: Int) async throws {
    let setup = Self.setups[place]
    var counts: [String: Int] = [:]
    for seed in Self.seeds {
      let year = try Year(setup, seed: seed * 100 + UInt64(place))
      do { try await year.run(days: Self.days) } catch { Issue.record("\(setup), seed \(seed): \(error)") }
      counts.merge(year.model.counts, uniquingKeysWith: +)
    }
    print(
      "years: \(setup): \(counts.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }.joined(separator: ", "))")
    // Otherwise the year has proved little. The short form cannot cover the rarer events.
    #expect(counts["expired"] != nil, "\(setup): \(counts)")
    guard !ShortForm.isOn else { return }
    var needed = ["restart", "policy"]
    if setup.highBytes != nil || setup.diskBytes != nil { needed.append("size") }
    if setup.quotaBytes != nil { needed.append("refused") }
    #expect(needed.allSatisfy { counts[$0] != nil }, "\(setup): \(counts)")
  }

  @Test("Through an attached sidecar, with partitions and restarts, what is used stays and what is unused goes")
  func attached() async throws {
    for seed in Self.seeds {
      let year = try AttachedYear(seed: seed)
      do { try await year.run(days: Self.days) } catch { Issue.record("seed \(seed): \(error)") }
      let counts = year.model.counts
      print(
        "years: an attached sidecar: \(counts.sorted { $0.key < $1.key }.map { "\($0.value) \($0.key)" }.joined(separator: ", "))"
      )
      let rarerEvents = ShortForm.choose([], otherwise: ["move", "partition", "restart", "revival"])
      #expect(Set(counts.keys).isSuperset(of: ["coalesced", "expired"] + rarerEvents))
    }
  }

  @Test("A cache with nothing but a TTL outlasts a holiday, loses its idle blobs afterwards, and empties without use")
  func onlyTTL() async throws {
    let year = try await PlainYear()
    try await year.store(["daily", "idle"])
    try await year.pass(days: 3, using: ["daily", "idle"])
    try await year.pass(days: 21, using: [])
    #expect(try await year.livingKeys() == ["daily", "idle"])
    try await year.pass(days: 10, using: ["daily"])
    #expect(try await year.livingKeys() == ["daily"])
    try await year.pass(days: 30, using: [])
    #expect(try await year.livingKeys() == ["daily"])
    try await year.pass(days: 335, using: [])
    #expect(try await year.livingKeys() == [])
  }

  @Test(
    "The model finds a fault that is put back",
    arguments: zip(VirtualNode.Fault.allCases, ["stays too long", "over its space quota", "is refused"]))
  func faults(_ fault: VirtualNode.Fault, _ words: String) async throws {
    let setup = Year.Setup(description: "\(fault)", quotaBytes: fault == .forgetsGaps ? nil : 150_000, fault: fault)
    let error = await #expect(throws: (any Error).self) { try await Year(setup, seed: 1).run() }
    #expect("\(error.map { "\($0)" } ?? "")".contains(words), "\(String(describing: error))")
  }
}
