import CacheSidecar
import Primitives
import SidecarCore
import Synchronization
import TestSupport
import Testing

/// More entries are due than one commit takes.
@Suite(.timeLimit(.minutes(10))) struct ReadAheadTests {
  private static let keys = (0..<Limits.maxJournalChunkItems * 5 / 2).map { Bytes("k\($0)") }

  private static func overdue() async throws -> EntryFixture {
    let fixture = try await EntryFixture()
    let outcomes = await fixture.perform(keys.map { ($0, .register(EntryRegistration())) })
    try #require(outcomes.allSatisfy { $0 != nil })
    fixture.node.advance(milliseconds: 12_000)
    return fixture
  }

  @Test("Each entry is evicted once, and the store reads ahead only without callers", arguments: [false, true])
  func once(hasCallers: Bool) async throws {
    let fixture = try await Self.overdue()
    fixture.node.state.withLock { ($0.hasCallers, $0.readCount) = (hasCallers, 0) }
    let readsBeforeCommit = Mutex<Int?>(nil)
    try await fixture.store.takeDue { due async throws(SidecarStoreError) in
      if readsBeforeCommit.withLock({ $0 }) == nil {
        func reads() -> Int { fixture.node.state.withLock { $0.readCount } }
        if !hasCallers { #expect(await holdsInTime { reads() == 2 }) }
        readsBeforeCommit.withLock { $0 = reads() }
      }
      return try await fixture.sidecar.evict(due)
    }
    #expect(readsBeforeCommit.withLock { $0 } == (hasCallers ? 1 : 2))
    let evicted = try await fixture.journal().compactMap { _, item -> Bytes? in
      if case .evict(let entry, _, .expired, _, _, _, _) = item { entry.key } else { nil }
    }
    #expect(firstDifference(evicted.sorted(), Self.keys.sorted()) == nil)
  }

  @Test("An entry that is hit after it was read stays")
  func hit() async throws {
    let fixture = try await Self.overdue()
    let hits = Mutex<[Bytes]>([])
    try await fixture.store.takeDue { due async throws(SidecarStoreError) in
      if let key = due.entries.first?.entry.key {
        #expect(await fixture.hit(key) != nil)
        hits.withLock { $0.append(key) }
      }
      return try await fixture.sidecar.evict(due)
    }
    var live: [Bytes] = []
    for key in Self.keys where try await fixture.record(key)?.state == .live { live.append(key) }
    #expect(live.count == 3)
    #expect(live.sorted() == hits.withLock { $0.sorted() })
  }
}
