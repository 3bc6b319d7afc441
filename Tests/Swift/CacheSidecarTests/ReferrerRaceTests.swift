import CacheSidecar
import Keyspace
import Primitives
import SidecarCore
import Testing

/// Uses of an entry between the decision to evict it, with all that it refers to, and the commit of these evictions.
@Suite("References: races", .timeLimit(.minutes(10))) struct ReferrerRaceTests {
  enum Use: CaseIterable {
    case none, hit, sizeFromImport

    var request: EntryRequest? {
      switch self {
      case .none: nil
      case .hit: .hit
      // Writes the record, and the lease stays over.
      case .sizeFromImport: .register(EntryRegistration(sizeBytes: 5, idleMilliseconds: 1))
      }
    }
  }

  private func read(_ names: [EntryName], _ fixture: EntryFixture) async throws -> [StoredEntry] {
    try await fixture.store.readEntries(names, haveEnded: false).map { try $0.get() }
  }

  /// The evictions that the evictor decides for these entries now.
  private func evictions(_ keys: [Bytes], _ fixture: EntryFixture) async throws -> [EvictionCandidate] {
    var walk = ReferrerWalk(
      try await read(keys.map { fixture.entry($0) }, fixture), purpose: .age, layout: fixture.layout,
      rules: ["c": fixture.cache.rules])
    while let need = walk.need {
      switch need {
      case .referrers(let names):
        var lists: [(keys: [Bytes], revision: Int64)] = []
        for name in names {
          let found = try await fixture.store.range(RangeQuery(.prefix(fixture.layout.referrers(of: name))))
          lists.append((found.records.map(\.key), found.revision))
        }
        walk.take(referrers: lists)
      case .entries(let names): walk.take(entries: try await read(names, fixture))
      case .remaining(let entries): walk.take(remaining: entries.map { _ in 1_000 }, of: entries)
      }
    }
    return walk.verdict().evictions
  }

  @Test(
    "An entry stays when the one that refers to it is used after the decision to evict both",
    arguments: [EntryForm.single, .pair], Use.allCases)
  func lateUse(_ form: EntryForm, _ use: Use) async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0,refs=keep", node: VirtualNode(form))
    _ = await fixture.register("blob")
    try await fixture.refer("action", to: ["blob"])
    fixture.node.advance(milliseconds: 12_000)
    let candidates = try await evictions(["blob", "action"], fixture)
    #expect(candidates.map(\.entry.key) == ["action", "blob"])
    if let request = use.request { #expect(await fixture.perform([("action", request)]) != [nil]) }

    let stored = try #require(try await fixture.store.get([fixture.layout.journalHead])[0])
    let plan = JournalPlanner(layout: fixture.layout).evictions(
      candidates, after: try JournalHead(decoding: stored.value), appendID: 7)
    _ = try await fixture.store.commit(plan.transitions)
    for (place, key) in (["action", "blob"] as [Bytes]).enumerated() {
      let state = try await fixture.record(key)?.state
      #expect(state == (use == .none ? .evicting(sequence: UInt64(place) + 1, reason: .expired) : .live), "\(key)")
    }
  }

  @Test("Entries of a cache without a policy leave their leases, and none of them is evicted")
  func unknownCache() async throws {
    let first = try await EntryFixture("c:ttl=10s,window=1s,jitter=0,refs=keep")
    _ = await first.register("blob")
    first.node.advance(milliseconds: 6_000)
    try await first.refer("action", to: ["blob"])
    let store = VirtualNode(restarting: first.node)
    let second = try await EntryFixture("d:ttl=10s", node: store)
    func records() async throws -> [KeyRecord] {
      try await second.store.range(RangeQuery(.prefix(second.layout.records(of: "c")))).records
    }
    store.advance(milliseconds: 6_000)
    try await second.sidecar.scan()
    #expect(try await records().map { $0.lease != 0 } == [true, false], "action, blob")
    #expect(try await second.journal().isEmpty)
    store.advance(milliseconds: 6_000)
    try await second.sidecar.scan()
    #expect(try await records().map { $0.lease != 0 } == [false, false])
    #expect(try await second.journal().isEmpty)
  }
}
