import CacheSidecar
import DeliveryCore
import Keyspace
import Primitives
import SidecarCore
import Synchronization
import Testing

@Suite struct EntryLifeTests {
  @Test("Hits within the window write nothing")
  func coalescing() async throws {
    let fixture = try await EntryFixture()
    #expect(await fixture.hit("k") == .registered)
    let transitions = fixture.node.committedTransitions
    for _ in 0..<100 { #expect(await fixture.hit("k") == .coalesced) }
    #expect(fixture.node.committedTransitions == transitions)
    #expect(fixture.node.renewedLeases == 0)
    fixture.node.advance(milliseconds: 1_001)
    #expect(await fixture.hit("k") == .renewed)
    #expect(fixture.node.renewedLeases == 1)
    #expect(fixture.node.committedTransitions == transitions, "a renewal writes no key")
  }

  @Test("A hit adds a missing size and writes nothing otherwise")
  func sizes() async throws {
    let fixture = try await EntryFixture()
    func read(_ size: Int64) async -> EntryOutcome? { await fixture.perform([("k", .read(sizeBytes: size))])[0] }
    #expect(await fixture.register("k") == .registered)
    #expect(await fixture.hit("k") == .coalesced, "it tells nothing")
    #expect(await read(7) == .renewed, "within the window")
    #expect(try await fixture.record("k")?.sizeBytes == 7)
    #expect(fixture.sidecar.totals(of: fixture.cache).totals.liveBytes == 7)
    let transitions = fixture.node.committedTransitions
    for _ in 0..<100 { #expect(await read(6) == .coalesced) }
    fixture.node.advance(milliseconds: 1_001)
    #expect(await read(6) == .renewed)
    #expect(fixture.node.committedTransitions == transitions)
    #expect(try await fixture.record("k")?.sizeBytes == 7)
    #expect(await fixture.perform([("new", .read(sizeBytes: 5))]) == [.registered])
    #expect(try await fixture.record("new")?.sizeBytes == 5)
  }

  /// Guarantee G1: the entry lives for the TTL after the last accepted hit, whenever that was.
  @Test("No entry is evicted before its TTL has passed since the last hit", arguments: 0..<20) func ttl(seed: Int)
    async throws
  {
    var random = SeededGenerator(seed: UInt64(seed))
    let fixture = try await EntryFixture()
    for _ in 0..<30 {
      #expect(await fixture.hit("k") != nil)
      fixture.node.advance(milliseconds: .random(in: 0...3_000, using: &random))
    }
    #expect(await fixture.hit("k") != nil)
    fixture.node.advance(milliseconds: 9_999)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
    fixture.node.advance(milliseconds: 1_002)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .evicting(sequence: 1, reason: .expired), "late by at most w")
  }

  @Test("Concurrent hits on one key share one renewal")
  func concurrentHits() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.hit("k")
    fixture.node.advance(milliseconds: 2_000)
    let outcomes = await fixture.perform((0..<500).map { _ in ("k", .hit) })
    #expect(outcomes.allSatisfy { $0 == .renewed || $0 == .coalesced })
    #expect(fixture.node.renewedLeases == 1)
  }

  @Test("Several requests for one entry in one batch change it once", arguments: [EntryForm.single, .pair])
  func repeatedKey(_ form: EntryForm) async throws {
    let fixture = try await EntryFixture(node: VirtualNode(form))
    let uploads = ["k", "other", "k"].map { (Bytes($0), EntryRequest.register(EntryRegistration(sizeBytes: 7))) }
    var counts: [Int64] {
      let totals = fixture.sidecar.totals(of: fixture.cache).totals
      return [totals.liveEntries, totals.liveBytes, totals.evictingEntries]
    }
    #expect(await fixture.perform(uploads) == [.registered, .registered, .coalesced])
    #expect(counts == [2, 14, 0])
    let leases = fixture.node.leaseCount
    #expect(await fixture.perform(uploads.map { ($0.0, .evict) }).allSatisfy { $0 == .evictionStarted })
    #expect(counts == [0, 0, 2])
    #expect(await fixture.perform(uploads) == [.revived, .revived, .coalesced])
    #expect(counts == [2, 14, 0])
    #expect(try await fixture.journal().count == 4, "one eviction and one cancellation for each entry")
    #expect(fixture.node.leaseCount == leases)
  }

  @Test("A running sidecar evicts entries whose lease is over", arguments: [EntryForm.single, .pair])
  func running(_ form: EntryForm) async throws {
    let fixture = try await EntryFixture(node: VirtualNode(form))
    for number in 0..<50 { _ = await fixture.register(Bytes("k\(number)"), size: 7) }
    let advanced = Mutex(0)
    let following = Task {
      for await _ in fixture.sidecar.journal.advances() where fixture.sidecar.journal.head > 0 {
        advanced.withLock { $0 += 1 }
      }
    }
    defer { following.cancel() }
    let running = Task { await fixture.sidecar.run() }
    try await eventually("the first scan is over") {
      fixture.sidecar.metrics.snapshot.isEvictor && fixture.sidecar.metrics.snapshot.scans > 0
    }
    fixture.node.advance(milliseconds: 11_001)
    try await eventually("all are evicted") {
      fixture.sidecar.totals(of: fixture.cache).totals.evictingEntries == 50
    }
    running.cancel()
    await running.value
    let items = try await fixture.journal()
    // A scan at the same moment may find some of them too, and leave a void item.
    #expect(items.map(\.sequence) == Array(1...UInt64(items.count)))
    #expect(
      Set(items.map { if case .evict(let entry, _, _, _, _, _, _) = $0.item { entry.key } else { "" as Bytes } }).count
        == 50)
    guard case .evict(_, 1, .expired, 7, 11_000...11_001, _, _) = items[0].item else {
      Issue.record("\(items[0])")
      return
    }
    try await eventually("readers are woken") { advanced.withLock { $0 } > 0 }
  }

  @Test("The scan finds evictions that a lost watch has missed")
  func lostWatch() async throws {
    let fixture = try await EntryFixture(node: VirtualNode(.pair))
    for number in 0..<20 { _ = await fixture.register(Bytes("k\(number)")) }
    let running = Task { await fixture.sidecar.run() }
    fixture.node.breakWatches()
    fixture.node.advance(milliseconds: 11_001)
    fixture.node.breakWatches()
    try await eventually("all are evicted") { fixture.sidecar.journal.head >= 20 }
    running.cancel()
    await running.value
  }

  @Test("A hit counts for an entry that was evicted while the watch was interrupted")
  func interruptedWatch() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=5s,jitter=0")
    let other = try await EntryFixture("c:ttl=10s,window=5s,jitter=0", node: fixture.node)
    let running = Task { await fixture.sidecar.run() }
    try await eventually("the watch is there") { fixture.sidecar.metrics.snapshot.isEvictor }
    _ = await fixture.hit("k")
    while await fixture.hit("k") != .coalesced { await Task.yield() }
    fixture.node.holdNews()
    #expect(await other.evict("k") == .evictionStarted)
    fixture.node.releaseNews()
    try await eventually("the hit counts for the eviction") { await fixture.hit("k") != .coalesced }
    running.cancel()
    await running.value
  }

  @Test("A deletion evicts at once and revokes the lease")
  func deletion() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k", size: 3)
    fixture.node.advance(milliseconds: 400)
    #expect(await fixture.evict("k") == .evictionStarted)
    #expect(fixture.node.leaseCount == 0)
    #expect(try await fixture.record("k")?.state == .evicting(sequence: 1, reason: .deleted))
    guard case .evict(_, 1, .deleted, 3, 400, _, _) = try await fixture.journal()[0].item else {
      Issue.record("the item is another")
      return
    }
    #expect(await fixture.evict("k") == .evictionStarted, "and again")
    #expect(await fixture.evict("other") == .unknown)
  }

  @Test("A hit on an evicted key is not answered from memory")
  func evictedKey() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=5s,jitter=0")
    _ = await fixture.hit("k")
    #expect(await fixture.hit("k") == .coalesced)
    _ = await fixture.evict("k")
    let running = Task { await fixture.sidecar.run() }
    defer { running.cancel() }
    #expect(await fixture.hit("k") == .revived)
  }

  @Test("A revival has a new generation, and subscribers are notified")
  func revival() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    fixture.node.advance(milliseconds: 11_001)
    try await fixture.sidecar.scan()
    #expect(await fixture.hit("k") == .revived)
    #expect(try await fixture.record("k")?.generation == 2)
    #expect(try await fixture.journal().map(\.item).last == .cancel(fixture.entry("k"), of: 1, generation: 2))
    #expect(try await fixture.sidecar.journal.areDue([(1, fixture.entry("k"))]) == [false])
    #expect(try await fixture.acknowledge(1, "k", isLast: true) == .stale(livingGeneration: 2))
    #expect(try await fixture.record("k")?.state == .live)
  }

  @Test("A thousand entries are revived at once")
  func manyRevivals() async throws {
    let fixture = try await EntryFixture()
    let keys = (0..<1_000).map { Bytes("k\($0)") }
    _ = await fixture.perform(keys.map { ($0, .register(EntryRegistration())) })
    fixture.node.advance(milliseconds: 11_001)
    try await fixture.sidecar.scan()
    #expect(await fixture.perform(keys.map { ($0, .hit) }).allSatisfy { $0 == .revived })
    #expect(fixture.sidecar.journal.head == 2_000)
    #expect(fixture.sidecar.totals(of: fixture.cache).totals.liveEntries == 1_000)
  }

  @Test("Acknowledgements end an eviction")
  func acknowledgement() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    fixture.node.advance(milliseconds: 11_001)
    try await fixture.sidecar.scan()
    #expect(
      try await fixture.sidecar.journal.areDue([(1, fixture.entry("k")), (2, fixture.entry("k"))]) == [true, false])
    #expect(try await fixture.acknowledge(1, "k", isLast: false) == .accepted)
    #expect(await fixture.hit("k") == .evicting, "somebody has deleted it already")
    #expect(try await fixture.acknowledge(1, "k", isLast: true) == .accepted)
    #expect(try await fixture.record("k") == nil)
    #expect(try await fixture.acknowledge(1, "k", isLast: true) == .accepted, "an answer may have been lost")
    #expect(await fixture.register("k") == .registered)
    #expect(try await fixture.acknowledge(1, "k", isLast: true, gone: true) == .accepted)
    #expect(try await fixture.record("k")?.state == .live, "that one has a blob of its own")
    #expect(fixture.sidecar.totals(of: fixture.cache).totals.evictingEntries == 0)
  }

  /// Returns the last acknowledgements of all evictions in the journal, with the current revisions of their records.
  private func lastAcknowledgements(_ fixture: EntryFixture) async throws -> [Acknowledgement] {
    let evictions = try await fixture.journal().compactMap { $0.item.eviction(sequence: $0.sequence) }
    let revisions = try await fixture.sidecar.journal.revisionsOfDue(evictions.map { ($0.sequence, $0.entry) })
    return zip(evictions, revisions).map { eviction, revision in
      var eviction = eviction
      eviction.recordRevision = revision ?? 0
      return Acknowledgement(eviction, isLast: true)
    }
  }

  @Test("A record is removed without another read unless it has changed")
  func seenRecords() async throws {
    let fixture = try await EntryFixture()
    for key in ["plain", "revived", "heard", "again"] as [Bytes] { _ = await fixture.register(key, size: 5) }
    try await fixture.refer("refers", to: ["plain"])
    for key in ["refers", "plain", "revived", "heard", "again"] as [Bytes] { _ = await fixture.evict(key) }
    let seen = try await lastAcknowledgements(fixture)
    #expect(seen.map { $0.recordRevision > 0 } == [false, true, true, true, true], "what it refers to must be cleared")
    #expect(await fixture.hit("revived") == .revived)
    #expect(try await fixture.acknowledge(4, "heard", isLast: false) == .accepted)
    let cursor = fixture.layout.subscriber("me")
    let outcome = try await fixture.sidecar.committer.settle(
      seen, rosterRevision: 0, cursors: [Transition(operations: [.put(PutRequest(cursor, "1"))])])
    #expect(outcome.verdicts == [.accepted, .accepted, .stale(livingGeneration: 2), .accepted, .accepted])
    #expect(outcome.cursors.count == 1)
    #expect(try await fixture.store.get([cursor])[0]?.value == "1")
    let totals = fixture.sidecar.totals(of: fixture.cache).totals
    #expect(totals.evictingEntries == 0 && totals.evictingBytes == 0 && totals.liveEntries == 1)
  }

  @Test("An eviction waits for a subscriber that joins before it is removed")
  func newSubscriber() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    _ = await fixture.evict("k")
    let seen = try await lastAcknowledgements(fixture)
    _ = try await fixture.store.commit([Transition(operations: [.put(PutRequest(fixture.layout.roster, ""))])])
    let outcome = try await fixture.sidecar.committer.settle(seen, rosterRevision: 0, cursors: [])
    #expect(outcome.verdicts == [.accepted])
    #expect(try await fixture.record("k")?.acknowledged == true)
  }

  @Test("Cursors are committed together with the acknowledgement")
  func cursors() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    _ = await fixture.evict("k")
    let cursor = fixture.layout.subscriber("me")
    let outcomes = try await fixture.sidecar.committer.settle(
      [Acknowledgement(sequence: 1, entry: fixture.entry("k"), generation: 1, isLast: true)],
      rosterRevision: 0, cursors: [Transition(operations: [.put(PutRequest(cursor, "1"))])])
    #expect(outcomes.verdicts == [.accepted])
    #expect(outcomes.cursors.count == 1)
    #expect(try await fixture.store.get([cursor])[0]?.value == "1")
  }

  @Test("A veto keeps the entry")
  func veto() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    _ = await fixture.evict("k")
    let outcome = try await fixture.sidecar.committer.keep(fixture.entry("k"), sequence: 1, ttlMilliseconds: 60_000)
    #expect(outcome == .kept)
    let record = try await fixture.record("k")
    #expect(record?.generation == 2 && record?.ttlMilliseconds == 60_000)
  }

  @Test("Every sidecar learns of the evictions of the others")
  func otherSidecars() async throws {
    let fixture = try await EntryFixture()
    let other = try await EntryFixture(node: fixture.node)
    let running = Task { await other.sidecar.run() }
    _ = await fixture.register("k")
    _ = await fixture.evict("k")
    #expect(await fixture.hit("k") == .revived)
    // The other sidecar has nothing to append, so it learns of these items only from the journal's head.
    try await eventually("it knows both") { other.sidecar.journal.head >= 2 }
    #expect(try await other.journal().map(\.sequence) == [1, 2])
    running.cancel()
    await running.value
  }

  @Test("A revived entry is removed when its blob is gone")
  func goneBlob() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    _ = await fixture.evict("k")
    #expect(await fixture.hit("k") == .revived)
    #expect(try await fixture.acknowledge(1, "k", isLast: true, gone: true) == .stale(livingGeneration: 2))
    #expect(try await fixture.record("k") == nil)
    #expect(fixture.node.leaseCount == 0)
    #expect(await fixture.hit("k") == .registered, "and the next hit is not answered from memory")
  }

  @Test("A changed TTL takes effect with a new lease")
  func changedTTL() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    let outcome = await fixture.perform([("k", .register(EntryRegistration(ttlMilliseconds: 60_000)))])[0]
    #expect(outcome == .updated)
    #expect(fixture.node.leaseCount == 1)
    fixture.node.advance(milliseconds: 59_000)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
  }

  @Test("Totals are counted and kept current")
  func totals() async throws {
    let fixture = try await EntryFixture()
    for number in 0..<30 { _ = await fixture.register(Bytes("k\(number)"), size: 2) }
    for number in 0..<10 { _ = await fixture.evict(Bytes("k\(number)")) }
    let followed = fixture.sidecar.totals(of: fixture.cache)
    #expect(followed.totals.liveEntries == 20 && followed.totals.evictingBytes == 20)
    #expect(followed.isExact, "an empty store needs no count")
    try await fixture.sidecar.scan()
    let counted = fixture.sidecar.totals(of: fixture.cache)
    #expect(counted.totals == followed.totals && counted.isExact)
  }

  /// Hits do not include sizes. An import of the files adds or corrects them, and changes nothing else.
  @Test("An import gives known entries their sizes, unless a report is newer")
  func importedSizes() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.hit("k")
    _ = await fixture.register("sized", size: 7)
    try await fixture.sidecar.scan()
    #expect(fixture.sidecar.totals(of: fixture.cache).totals.unsizedEntries == 1)
    #expect(!fixture.sidecar.totals(of: fixture.cache).totals.hasSizes)
    fixture.node.advance(milliseconds: 6_000)
    let adopted = EntryRequest.register(EntryRegistration(sizeBytes: 5, idleMilliseconds: 1_000))
    _ = await fixture.register("newer", size: 7)
    let answers = await fixture.perform([("k", adopted), ("sized", adopted), ("newer", adopted)])
    #expect(answers == [.known, .known, .known])
    #expect(try await fixture.record("k")?.sizeBytes == 5)
    #expect(try await fixture.record("sized")?.sizeBytes == 5)
    #expect(try await fixture.record("newer")?.sizeBytes == 7)
    #expect(fixture.sidecar.totals(of: fixture.cache).totals.liveBytes == 17)
    #expect(fixture.sidecar.totals(of: fixture.cache).totals.hasSizes)
    // The import was not a use. The entry's time goes on, and the next hit renews it.
    fixture.node.advance(milliseconds: 4_000)
    #expect(await fixture.hit("k") == .renewed)
    fixture.node.advance(milliseconds: 5_000)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
    #expect(try await fixture.record("sized")?.state != .live)
  }
}
