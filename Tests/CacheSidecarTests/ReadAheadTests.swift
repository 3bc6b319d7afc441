import CacheSidecar
import Primitives
import SidecarCore
import Synchronization
import Testing

/// More entries are due than one commit takes.
@Suite(.timeLimit(.minutes(10))) struct ReadAheadTests {
  private static let keys = (0..<Limits.maxJournalChunkItems * 5 / 2).map { Bytes("k\($0)") }

  private static func overdue() async throws -> EntryFixture {
    let fixture = try await EntryFixture()
    let outcomes = await fixture.perform(keys.map { ($0, .register(EntryRegistration())) })
    try #require(outcomes.allSatisfy { $0 != nil })
    fixture.store.advance(milliseconds: 12_000)
    return fixture
  }

  @Test("Each entry is evicted once, and the evictor reads ahead only without callers", arguments: [false, true])
  func once(hasCallers: Bool) async throws {
    let fixture = try await Self.overdue()
    let readAhead = Mutex(0)
    fixture.store.hasCallers.store(hasCallers, ordering: .relaxed)
    fixture.store.afterReadingAhead.withLock { $0 = { entries in readAhead.withLock { $0 += entries.count } } }
    try await fixture.sidecar.scan()
    #expect(readAhead.withLock { $0 } == (hasCallers ? 0 : Self.keys.count - Limits.maxJournalChunkItems))
    let evicted = try await fixture.journal().compactMap { _, item -> Bytes? in
      if case .evict(let entry, _, .expired, _, _, _, _) = item { entry.key } else { nil }
    }
    #expect(evicted.sorted() == Self.keys.sorted())
  }

  @Test("An entry that is hit after it was read ahead stays")
  func hit() async throws {
    let fixture = try await Self.overdue()
    let hits = Mutex<[Bytes]>([])
    fixture.store.afterReadingAhead.withLock {
      $0 = { entries in
        guard let key = entries.first?.entry.key else { return }
        #expect(await fixture.hit(key) != nil)
        hits.withLock { $0.append(key) }
      }
    }
    try await fixture.sidecar.scan()
    var live: [Bytes] = []
    for key in Self.keys where try await fixture.record(key)?.state == .live { live.append(key) }
    #expect(live.count == 2)
    #expect(live.sorted() == hits.withLock { $0.sorted() })
    // The action holds the fixture.
    fixture.store.afterReadingAhead.withLock { $0 = nil }
  }
}
