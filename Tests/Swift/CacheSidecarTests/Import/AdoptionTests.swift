import CacheSidecar
import Primitives
import SidecarCore
import Testing

/// Entries that a cache had before their hits were reported. The TTL is 60 s, and the window 6 s.
@Suite struct AdoptionTests {
  private func fixture() async throws -> EntryFixture {
    try await EntryFixture("c:ttl=60s,window=6s,jitter=0,register=explicit")
  }

  private func adopt(_ fixture: EntryFixture, _ key: Bytes, idleSeconds: Int64) async -> EntryOutcome? {
    let registration = EntryRegistration(sizeBytes: 5, idleMilliseconds: idleSeconds * 1_000)
    return await fixture.perform([(key, .register(registration))])[0]
  }

  @Test("The first lease of an imported entry is shorter by its idle time")
  func firstLease() async throws {
    let fixture = try await fixture()
    #expect(await adopt(fixture, "old", idleSeconds: 50) == .registered)
    #expect(await adopt(fixture, "fresh", idleSeconds: 0) == .registered)
    fixture.node.advance(milliseconds: 15_999)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("old")?.state == .live)
    fixture.node.advance(milliseconds: 2)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("old")?.state == .evicting(sequence: 1, reason: .expired), "60 + 6 - 50 s")
    guard case .evict(let eviction, _, _, _, let idle, _, _)? = try await fixture.evictions().first else {
      Issue.record("no eviction")
      return
    }
    #expect(eviction.key == "old" && idle == 66_001, "unused for as long as it was before and since")
    fixture.node.advance(milliseconds: 49_000)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("fresh")?.state == .live)
  }

  @Test("An imported entry stays for a minimum time, however old it is")
  func minimum() async throws {
    let fixture = try await fixture()
    _ = await adopt(fixture, "k", idleSeconds: 1_000_000)
    fixture.node.advance(milliseconds: Limits.minAdoptedLeaseMilliseconds - 1)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
    fixture.node.advance(milliseconds: 2)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state != .live)
  }

  /// Guarantee G1 for adopted entries: their short lease is not renewed as it is, and does not cover a window of hits.
  @Test("The first hit on an imported entry grants a full lease")
  func firstHit() async throws {
    let fixture = try await fixture()
    _ = await adopt(fixture, "k", idleSeconds: 55)
    #expect(await fixture.hit("k") == .renewed, "not coalesced with the adoption")
    #expect(await fixture.hit("k") == .coalesced)
    fixture.node.advance(milliseconds: 59_999)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
    #expect(await fixture.hit("k") == .renewed)
    fixture.node.advance(milliseconds: 59_999)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
  }

  @Test("An import does not change known entries")
  func knownEntries() async throws {
    let fixture = try await fixture()
    #expect(await fixture.register("k", size: 9) == .registered)
    fixture.node.advance(milliseconds: 30_000)
    let transitions = fixture.node.committedTransitions
    #expect(await adopt(fixture, "k", idleSeconds: 50) == .known)
    #expect(fixture.node.committedTransitions == transitions && fixture.node.renewedLeases == 0)
    #expect(try await fixture.record("k")?.sizeBytes == 9)
    fixture.node.advance(milliseconds: 36_001)
    try await fixture.sidecar.scan()
    #expect(await adopt(fixture, "k", idleSeconds: 0) == .evicting, "an eviction under way goes on")
  }

  @Test("An event contains the idle time that the import has brought")
  func idleTime() async throws {
    let fixture = try await fixture()
    _ = await adopt(fixture, "k", idleSeconds: 50)
    fixture.node.advance(milliseconds: 4_000)
    _ = await fixture.evict("k")
    guard case .evict(_, _, _, _, let idle, _, _)? = try await fixture.evictions().first else {
      Issue.record("no eviction")
      return
    }
    #expect(idle == 54_000)
  }
}

extension EntryFixture {
  fileprivate func evictions() async throws -> [JournalItem] { try await journal().map(\.item) }
}
