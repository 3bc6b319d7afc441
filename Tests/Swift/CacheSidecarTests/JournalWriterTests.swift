import CacheSidecar
import Primitives
import SidecarCore
import TestSupport
import Testing

@Suite struct JournalWriterTests {
  @Test("Journal items have consecutive numbers and can be read in any ranges")
  func items() async throws {
    let fixture = try await EntryFixture()
    let keys = (0..<2_500).map { Bytes("k\($0)") }
    _ = await fixture.perform(keys.map { ($0, .register(EntryRegistration())) })
    fixture.node.advance(milliseconds: 11_001)
    try await fixture.sidecar.scan()
    #expect(fixture.sidecar.journal.head == 2_500)
    for (from, limit) in [(1, 10), (999, 3), (1_001, 2_000), (2_500, 5), (2_501, 5)] as [(UInt64, Int)] {
      let items = try await fixture.sidecar.journal.items(from: from, limit: limit)
      let end = min(2_501, from + UInt64(limit))
      #expect(firstDifference(items.map(\.sequence), Array(from..<max(from, end))) == nil)
    }
    // A restarted process reads the same items from the store.
    let again = try await EntryFixture(node: VirtualNode(restarting: fixture.node))
    #expect(again.sidecar.journal.head == 2_500)
    #expect(again.sidecar.journal.epoch == fixture.sidecar.journal.epoch)
    let items = try await again.sidecar.journal.items(from: 990, limit: 20)
    #expect(items.map(\.sequence) == Array(990..<1_010))
  }

  @Test("The journal is trimmed by whole chunks")
  func trim() async throws {
    let fixture = try await EntryFixture()
    let keys = (0..<2_500).map { Bytes("k\($0)") }
    _ = await fixture.perform(keys.map { ($0, .register(EntryRegistration())) })
    fixture.node.advance(milliseconds: 11_001)
    try await fixture.sidecar.scan()
    try await fixture.sidecar.journal.trim(below: 1_500)
    #expect(fixture.sidecar.journal.first == 1_001)
    #expect(try await fixture.sidecar.journal.items(from: 1, limit: 2).map(\.sequence) == [1_001, 1_002])
    try await fixture.sidecar.journal.trim(below: 2_501)
    #expect(fixture.sidecar.journal.first == 2_501)
    #expect(try await fixture.journal().isEmpty)
    let again = try await EntryFixture(node: VirtualNode(restarting: fixture.node))
    #expect(again.sidecar.journal.first == 2_501)
    #expect(again.sidecar.journal.head == 2_500)
  }

  @Test("An eviction whose guard fails leaves a void item")
  func voidItem() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    fixture.node.advance(milliseconds: 11_001)
    let record = try #require(try await fixture.record("k"))
    let revision = try await fixture.store.get([fixture.layout.record(fixture.entry("k"))])[0]!.modRevision
    // A hit is committed between the evictor's read and its commit.
    #expect(await fixture.hit("k") == .renewed)
    let candidate = EvictionCandidate(
      entry: fixture.entry("k"), record: record, recordRevision: revision, reason: .expired)
    let plan = JournalPlanner(layout: fixture.layout).evictions(
      [candidate], after: try await fixture.head(), appendID: 5)
    let outcomes = try await fixture.store.commit(plan.transitions)
    guard case .done = outcomes[0], case .conflict = outcomes[1] else {
      Issue.record("\(outcomes)")
      return
    }
    #expect(try await fixture.record("k")?.state == .live)
    #expect(try await fixture.sidecar.journal.areDue([(1, fixture.entry("k"))]) == [false])
    // The writer does not know about that append. Its next one detects it, and continues after it.
    #expect(await fixture.evict("k") == .evictionStarted)
    #expect(try await fixture.record("k")?.state == .evicting(sequence: 2, reason: .deleted))
    #expect(fixture.sidecar.journal.head == 2)
  }

  @Test("Two appends never use the same number")
  func appendID() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("a")
    _ = await fixture.register("b")
    fixture.node.advance(milliseconds: 11_001)
    let planner = JournalPlanner(layout: fixture.layout)
    let head = try await fixture.head()
    func plan(_ key: Bytes, _ id: UInt64) async throws -> [Transition] {
      let stored = try #require(try await fixture.store.get([fixture.layout.record(fixture.entry(key))])[0])
      return planner.evictions(
        [
          EvictionCandidate(
            entry: fixture.entry(key), record: try EntryRecord(decoding: stored.value),
            recordRevision: stored.modRevision, reason: .expired)
        ], after: head, appendID: id
      ).transitions
    }
    // Two writers plan on the same head. Both would use the sequence number 1.
    let first = try await plan("a", 1)
    let second = try await plan("b", 2)
    _ = try await fixture.store.commit(first)
    for outcome in try await fixture.store.commit(second) {
      guard case .conflict = outcome else {
        Issue.record("b was evicted under a's number")
        return
      }
    }
  }
}

extension EntryFixture {
  func head() async throws -> JournalHead {
    try JournalHead(decoding: try await store.get([layout.journalHead])[0]!.value)
  }
}
