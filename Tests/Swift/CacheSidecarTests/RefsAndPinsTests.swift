import CacheSidecar
import Keyspace
import Primitives
import SidecarCore
import Testing

/// References, pins and prefix rules on a real state machine: what holds what, and for how long.
@Suite struct RefsAndPinsTests {
  @Test("A renewal that overlaps a policy change does not suppress the next one")
  func changedPolicy() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.hit("k")
    fixture.node.advance(milliseconds: 1_500)
    fixture.node.holdRenewals()
    async let hit = fixture.hit("k")
    try await eventually("the renewal is under way") { fixture.node.heldCount == 1 }
    #expect(try await APIClient(fixture).send("PUT", "/v1/caches/c", #"{"ttl":"1m"}"#).status == 200)
    fixture.node.releaseHeld()
    #expect(await hit == .renewed)
    fixture.node.advance(milliseconds: 1_500)
    #expect(await fixture.hit("k") == .renewed)
    fixture.node.advance(milliseconds: 30_000)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
  }

  private func state(_ fixture: EntryFixture, _ key: Bytes) async throws -> EntryRecord.State? {
    try await fixture.record(key)?.state
  }

  private func evictedKeys(_ fixture: EntryFixture) async throws -> [Bytes] {
    try await fixture.journal().compactMap { $0.item.eviction(sequence: 1)?.entry.key }
  }

  @Test("Referenced entries are evicted after their referrer")
  func order() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0,refs=keep")
    _ = await fixture.register("blob")
    fixture.node.advance(milliseconds: 6_000)
    try await fixture.refer("action", to: ["blob"])
    fixture.node.advance(milliseconds: 5_500)
    try await fixture.sidecar.scan()
    #expect(try await state(fixture, "blob") == .live, "its own lease has ended, its referrer lives")
    #expect(try await fixture.journal().isEmpty)
    fixture.node.advance(milliseconds: 6_000)
    try await fixture.sidecar.scan()
    #expect(try await evictedKeys(fixture) == ["action", "blob"])
  }

  @Test("A hit on the referrer renews the entries that it refers to")
  func renewal() async throws {
    let fixture = try await EntryFixture()
    for key in ["leaf", "mid"] as [Bytes] { _ = await fixture.register(key) }
    try await fixture.refer("mid", to: ["leaf"])
    try await fixture.refer("top", to: ["mid"])
    for _ in 0..<4 {
      fixture.node.advance(milliseconds: 6_000)
      let before = fixture.node.renewedLeases
      #expect(await fixture.hit("top") == .renewed)
      while fixture.node.renewedLeases < before + 3 { await Task.yield() }
    }
    try await fixture.sidecar.scan()
    #expect(try await state(fixture, "leaf") == .live)
  }

  @Test("A ring of references expires, and a hit on it ends")
  func ring() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=0s,jitter=0")
    try await fixture.refer("a", to: ["b"])
    try await fixture.refer("b", to: ["a"])
    fixture.node.advance(milliseconds: 1_000)
    try await fixture.sidecar.renewingRefs(1) { #expect(await fixture.hit("a") == .renewed) }
    fixture.node.advance(milliseconds: 11_001)
    try await fixture.sidecar.scan()
    #expect(Set(try await evictedKeys(fixture)) == ["a", "b"])
  }

  @Test("A ring that is too large to check does not delay other evictions")
  func largeRing() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0")
    let ring = (0..<30).map { Bytes("ring\($0)") }
    for key in ring { try await fixture.refer(key, to: ring) }
    _ = await fixture.register("other")
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    #expect(try await evictedKeys(fixture) == ["other"])
    #expect(try await fixture.sidecar.entry("ring0", in: fixture.cache)?.isHeld == true)
    #expect(await fixture.hit("ring0") == .renewed)
  }

  @Test("A reference to a missing entry counts once the entry exists")
  func missingEntry() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0,refs=keep")
    try await fixture.refer("action", to: ["missing"])
    fixture.node.advance(milliseconds: 1_000)
    _ = await fixture.perform([("missing", .register(EntryRegistration(ttlMilliseconds: 1_000)))])
    fixture.node.advance(milliseconds: 3_000)
    try await fixture.sidecar.scan()
    #expect(try await state(fixture, "missing") == .live, "held although it came later and for a shorter time")
  }

  @Test("A deletion includes the referrers")
  func deletion() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("blob")
    try await fixture.refer("action", to: ["blob"])
    try await fixture.refer("target", to: ["action"])
    #expect(await fixture.evict("blob") == .evictionStarted)
    let items = try await fixture.journal().map(\.item)
    #expect(try await evictedKeys(fixture) == ["target", "action", "blob"])
    let reasons = items.map { item -> EvictionReason? in
      if case .evict(_, _, let reason, _, _, _, _) = item { reason } else { nil }
    }
    #expect(reasons == [.cascade, .cascade, .deleted])
    #expect(await fixture.hit("action") == .evicting, "what it refers to is gone: a hit does not bring it back")
    #expect(await fixture.register("action") == .revived)
  }

  @Test("A hit on a referrer does not undo a deletion")
  func hitAfterDeletion() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("blob")
    _ = await fixture.evict("blob")
    try await fixture.refer("action", to: ["blob"])
    #expect(try await fixture.record("blob")?.state == .evicting(sequence: 1, reason: .deleted))
    #expect(await fixture.hit("blob") == .revived)
  }

  @Test("A deletion spares entries that no longer refer to the deleted one")
  func formerReferrer() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("blob")
    try await fixture.refer("action", to: ["blob"])
    let anew = await fixture.perform([("action", .register(EntryRegistration(refs: [])))])
    #expect(anew == [.updated])
    #expect(await fixture.evict("blob") == .evictionStarted)
    #expect(try await evictedKeys(fixture) == ["blob"])
    #expect(try await fixture.record("action")?.state == .live)
  }

  @Test("No reference remains after its referrer is gone")
  func goneReferrer() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0,refs=keep")
    _ = await fixture.register("blob")
    try await fixture.refer("action", to: ["blob"])
    let key = fixture.layout.referrer("action", of: fixture.entry("blob"))
    #expect(try await fixture.store.get([key])[0] != nil)
    _ = await fixture.evict("action")
    #expect(try await fixture.acknowledge(1, "action", isLast: true) == .accepted)
    #expect(try await fixture.store.get([key])[0] == nil)
  }

  @Test("A pinned entry stays, and expires after it is unpinned")
  func pins() async throws {
    let fixture = try await EntryFixture()
    let client = APIClient(fixture)
    #expect(try await client.send("PUT", "/v1/caches/c/pins/release/*").status == 201)
    #expect(try await client.send("PUT", "/v1/caches/c/pins/release/*").status == 200)
    for key in ["release/1", "other"] as [Bytes] { _ = await fixture.register(key) }
    for _ in 0..<3 {
      fixture.node.advance(milliseconds: 12_000)
      try await fixture.sidecar.scan()
    }
    #expect(try await evictedKeys(fixture) == ["other"])
    #expect(try await client.send("GET", "/v1/caches/c/entries/release/1").body.contains("\"pinned\":true"))
    #expect(try await client.send("GET", "/v1/caches/c/pins").body == #"{"pins":[{"prefix":"release/"}]}"# + "\n")
    #expect(try await client.send("DELETE", "/v1/caches/c/pins/release/*").status == 204)
    #expect(try await client.send("DELETE", "/v1/caches/c/pins/release/*").status == 404)
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    #expect(try await evictedKeys(fixture) == ["other", "release/1"])
  }

  /// Two sidecars use one store. An eviction by one of them respects a pin from the other, even if it has not received
  /// it yet.
  @Test("A sidecar respects pins that were set at another one")
  func otherSidecar() async throws {
    let fixture = try await EntryFixture()
    let other = try await EntryFixture(node: fixture.node)
    _ = await fixture.register("k")
    #expect(try await APIClient(other).send("PUT", "/v1/caches/c/pins/k").status == 201)
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    #expect(try await state(fixture, "k") == .live)
  }

  @Test("A changed policy applies from the next hit, at every sidecar")
  func policyChange() async throws {
    let fixture = try await EntryFixture()
    let other = try await EntryFixture(node: fixture.node)
    let client = APIClient(fixture)
    _ = await fixture.register("k")
    let answer = try await client.send("PUT", "/v1/caches/c", #"{"ttl":"1h","rules":[{"prefix":"tmp/","ttl":"2s"}]}"#)
    #expect(answer.status == 200 && answer.body.contains(#""ttl":"1h""#), "\(answer.body)")
    #expect(await fixture.hit("k") == .renewed)
    #expect(await fixture.register("tmp/x") == .registered)
    fixture.node.advance(milliseconds: 20_000)
    try await other.sidecar.scan()
    #expect(try await evictedKeys(other) == ["tmp/x"])
    let wrong = try await client.send("PUT", "/v1/caches/c", #"{"ttl":"soon"}"#)
    #expect(wrong.status == 400 && wrong.body.contains(#""field":"ttl""#))
    #expect(try await client.send("PUT", "/v1/caches/c", #"{"tll":"1h"}"#).status == 400)
    #expect(try await client.send("PUT", "/v1/caches/c", "{}").status == 200)
    #expect(fixture.cache.policy.ttlMilliseconds == 10_000, "what it was started with")
  }

  @Test("Labels are shown, and entries are listed by label")
  func labels() async throws {
    let fixture = try await EntryFixture()
    let client = APIClient(fixture)
    #expect(
      try await client.send("PUT", "/v1/caches/c/entries/a", #"{"labels":{"job":"x","os":"linux"}}"#).status == 201)
    #expect(try await client.send("PUT", "/v1/caches/c/entries/b", #"{"labels":{"job":"y"}}"#).status == 201)
    let x = try await client.send("GET", "/v1/caches/c/entries?label=job%3Dx&label=os").body
    #expect(x.contains(#""key":"a""#) && !x.contains(#""key":"b""#))
    #expect(try await client.send("GET", "/v1/caches/c/entries?label=").status == 400)
  }
}
