import CacheSidecar
import Primitives
import SidecarCore
import Testing

/// Policies and caches that change while the sidecar runs.
@Suite struct ReloadTests {
  private func policies(_ flags: String...) throws -> [CachePolicy] { try flags.map { try CachePolicy(flag: $0) } }

  @Test("Entries age by the new policy from their next use")
  func newPolicy() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0")
    _ = await fixture.register("k")
    try await fixture.sidecar.take(try policies("c:ttl=60s,window=1s,jitter=0"))
    #expect(fixture.cache.policy.ttlMilliseconds == 60_000)
    // The window of the old lease is open, but the hit has to grant a new one.
    #expect(await fixture.hit("k") == .renewed)
    fixture.node.advance(milliseconds: 30_000)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
  }

  @Test("Settings from the API override the new policy")
  func overrides() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s")
    #expect(try await APIClient(fixture).send("PUT", "/v1/caches/c", #"{"ttl":"1m"}"#).status == 200)
    try await fixture.sidecar.take(try policies("c:ttl=20s,window=2s"))
    #expect(fixture.cache.policy.ttlMilliseconds == 60_000)
    #expect(fixture.cache.policy.windowMilliseconds == 2_000)
    #expect(try await APIClient(fixture).send("PUT", "/v1/caches/c", "{}").status == 200)
    #expect(fixture.cache.policy.ttlMilliseconds == 20_000, "without the override, the configuration counts")
  }

  @Test("A new cache is served, and its entries expire")
  func newCache() async throws {
    let fixture = try await EntryFixture()
    let client = APIClient(fixture)
    #expect(try await client.send("PUT", "/v1/caches/new/entries/k").status == 404)
    try await fixture.sidecar.take(try policies("c:ttl=10s,window=1s,jitter=0", "new:ttl=5s,window=1s,jitter=0"))
    #expect(try await client.send("PUT", "/v1/caches/new/entries/k").status == 201)
    #expect(try await client.send("GET", "/v1/caches/new").status == 200)
    #expect(fixture.sidecar.caches.keys.sorted() == ["c", "new"])
    fixture.node.advance(milliseconds: 7_000)
    try await fixture.sidecar.scan()
    let evicted = try await fixture.journal().contains { "\($0.item)".contains("new") }
    #expect(evicted, "its entries expire")
    // A third one, and a second change of the second.
    try await fixture.sidecar.take(try policies("new:ttl=6s", "third"))
    #expect(fixture.sidecar.caches["new"]?.policy.ttlMilliseconds == 6_000)
    #expect(
      fixture.sidecar.caches["third"] != nil && fixture.sidecar.caches["c"] != nil && fixture.sidecar.caches.count == 3)
  }

  @Test("When a hook ends, its faults are forgotten")
  func hookFaults() async throws {
    let fixture = try await EntryFixture()
    let hearing = fixture.sidecar.hearing
    hearing.listen("c", source: "/log", prefix: "/")
    hearing.noteLog("c", source: "/log", .missing)
    #expect(hearing.faults(of: "c").count == 1)
    hearing.unlisten("c", source: "/log")
    #expect(hearing.faults(of: "c").isEmpty)
  }
}
