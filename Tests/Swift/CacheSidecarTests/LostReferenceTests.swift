import CacheSidecar
import DeliveryCore
import Keyspace
import Primitives
import Testing

/// An entry and what it refers to are evicted together, their blobs are deleted, and the entry is used again meanwhile.
/// In whatever order that happens, the entry gets back what it refers to, or goes as well.
@Suite(.timeLimit(.minutes(10))) struct LostReferenceTests {
  /// `action` refers to `blob`. Both have expired: number 1 in the journal is the action's eviction, 2 the blob's.
  private func expired(_ flag: String = "c:ttl=10s,window=1s,jitter=0") async throws -> EntryFixture {
    let fixture = try await EntryFixture(flag)
    _ = await fixture.register("blob")
    try await fixture.refer("action", to: ["blob"])
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("action")?.state == .evicting(sequence: 1, reason: .expired))
    #expect(try await fixture.record("blob")?.state == .evicting(sequence: 2, reason: .expired))
    return fixture
  }

  private func isLive(_ fixture: EntryFixture, _ key: Bytes) async throws -> Bool {
    try await fixture.record(key)?.state == .live
  }

  /// Acknowledges evictions in one commit, as the last subscriber.
  private func acknowledge(
    _ evictions: [(sequence: UInt64, key: Bytes)], _ fixture: EntryFixture
  ) async throws -> [AcknowledgementRule.Verdict] {
    let acknowledgements = evictions.map { eviction in
      Acknowledgement(sequence: eviction.sequence, entry: fixture.entry(eviction.key), generation: 1, isLast: true)
    }
    return try await fixture.sidecar.committer.settle(acknowledgements, rosterRevision: 0, cursors: []).verdicts
  }

  private func hasReferrers(_ fixture: EntryFixture) async throws -> Bool {
    try await !fixture.store.range(RangeQuery(.prefix(fixture.layout.referrers(of: "c")))).records.isEmpty
  }

  // MARK: What can be saved

  @Test("A hit that revives an entry revives what it refers to", arguments: ["renew", "keep"])
  func revival(refs: String) async throws {
    let fixture = try await expired("c:ttl=10s,window=1s,jitter=0,refs=\(refs)")
    try await fixture.sidecar.renewingRefs(1) { #expect(await fixture.hit("action") == .revived) }
    #expect(try await isLive(fixture, "blob"))
    #expect(try await fixture.acknowledge(2, "blob", isLast: true) == .stale(livingGeneration: 2))
  }

  @Test("A veto keeps what the entry refers to as well")
  func veto() async throws {
    let fixture = try await expired()
    try await fixture.sidecar.renewingRefs(1) {
      let outcome = try? await fixture.sidecar.committer.keep(
        fixture.entry("action"), sequence: 1, ttlMilliseconds: nil)
      #expect(outcome == .kept)
    }
    #expect(try await isLive(fixture, "blob"))
  }

  /// The sidecar dies after the hit, before it has renewed what the entry refers to.
  @Test("An acknowledgement cancels the eviction of what a live entry needs")
  func lateAcknowledgement() async throws {
    let fixture = try await expired()
    // The references are written before the revival.
    fixture.node.crash(afterTransitions: 2)
    try await fixture.sidecar.renewingRefs(1) { #expect(await fixture.hit("action") == .revived) }
    let again = try await EntryFixture(node: VirtualNode(restarting: fixture.node))
    #expect(try await !isLive(again, "blob"))
    let verdicts = try await acknowledge([(1, "action"), (2, "blob")], again)
    #expect(verdicts == [.stale(livingGeneration: 2), .stale(livingGeneration: 2)])
    #expect(try await isLive(again, "action"))
    #expect(try await isLive(again, "blob"))
    #expect(try await again.journal().last?.item == .cancel(again.entry("blob"), of: 2, generation: 2))
  }

  // MARK: What cannot be saved

  @Test("Nothing revives an entry after the blobs that it needs are deleted, except a registration")
  func deletedFirst() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("leaf")
    try await fixture.refer("mid", to: ["leaf"])
    try await fixture.refer("top", to: ["mid"])
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    #expect(try await acknowledge([(3, "leaf")], fixture) == [.accepted])
    #expect(try await fixture.record("leaf") == nil)
    for key in ["top", "mid"] as [Bytes] { #expect(await fixture.hit(key) == .evicting) }
    let outcome = try await fixture.sidecar.committer.keep(fixture.entry("top"), sequence: 1, ttlMilliseconds: nil)
    #expect(outcome == .tooLate)
    #expect(try await acknowledge([(1, "top"), (2, "mid")], fixture) == [.accepted, .accepted])
    #expect(try await fixture.record("top") == nil)
    #expect(try await !hasReferrers(fixture))
  }

  @Test("An entry that is registered again goes when the last subscriber has deleted what it refers to")
  func deletedElsewhere() async throws {
    let fixture = try await expired()
    #expect(try await fixture.acknowledge(2, "blob", isLast: false) == .accepted)
    #expect(await fixture.hit("action") == .evicting)
    try await fixture.sidecar.renewingRefs(1) { #expect(await fixture.register("action") == .revived) }
    #expect(try await fixture.acknowledge(2, "blob", isLast: true) == .accepted)
    #expect(try await fixture.record("blob") == nil)
    #expect(try await fixture.record("action")?.state == .evicting(sequence: 4, reason: .cascade))
    #expect(await fixture.hit("action") == .evicting)
  }

  @Test("An entry that refers to a deleted one goes when that deletion is acknowledged")
  func deletedByHand() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("blob")
    #expect(await fixture.evict("blob") == .evictionStarted)
    try await fixture.refer("action", to: ["blob"])
    #expect(try await isLive(fixture, "action"), "the blob may be on its way")
    #expect(try await fixture.acknowledge(1, "blob", isLast: true) == .accepted)
    #expect(try await fixture.record("action")?.state == .evicting(sequence: 2, reason: .cascade))
  }

  @Test("A blob that was gone before its eviction was cancelled takes the entries with it that refer to it")
  func goneBlob() async throws {
    let fixture = try await expired()
    try await fixture.sidecar.renewingRefs(1) { #expect(await fixture.hit("action") == .revived) }
    #expect(try await fixture.acknowledge(2, "blob", isLast: true, gone: true) == .stale(livingGeneration: 2))
    #expect(try await fixture.record("blob") == nil)
    #expect(try await fixture.record("action")?.state == .evicting(sequence: 5, reason: .cascade))
  }

  // MARK: All orders

  /// The acknowledgements come together, the blob's first, or the blob's alone.
  @Test("A hit between any two steps of the acknowledgements leaves no entry without its references", arguments: 0..<16)
  func interruption(steps: Int) async throws {
    for commits in [[[1, 2]], [[2], [1]], [[2]]] as [[[UInt64]]] {
      let fixture = try await expired()
      fixture.node.interrupt(afterSteps: steps) { _ = await fixture.hit("action") }
      for sequences in commits {
        _ = try await acknowledge(sequences.map { ($0, $0 == 1 ? "action" : "blob") }, fixture)
      }
      try await eventually("the action has its blob, or goes: \(commits)") {
        guard let action = try await fixture.record("action"), action.state == .live else { return true }
        for ref in action.refs { if try await !isLive(fixture, ref) { return false } }
        return true
      }
    }
  }

  @Test("Acknowledgements in one commit remove whole chains and rings of references")
  func together() async throws {
    let fixture = try await EntryFixture()
    let refs: [(key: Bytes, refs: [Bytes])] = [
      ("leaf", []), ("mid", ["leaf"]), ("top", ["mid"]), ("one", ["other"]), ("other", ["one"]),
    ]
    for (key, refs) in refs { try await fixture.refer(key, to: refs) }
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    var evictions: [(sequence: UInt64, key: Bytes)] = []
    for (key, _) in refs {
      guard case .evicting(let sequence, .expired)? = try await fixture.record(key)?.state else {
        Issue.record("\(key) has not expired")
        return
      }
      evictions.append((sequence, key))
    }
    #expect(try await acknowledge(evictions, fixture).allSatisfy { $0 == .accepted })
    for (key, _) in refs { #expect(try await fixture.record(key) == nil) }
    #expect(try await !hasReferrers(fixture))
  }
}
