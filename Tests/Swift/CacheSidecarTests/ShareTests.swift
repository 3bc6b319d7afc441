import CacheSidecar
import NIOCore
import Primitives
import SidecarCore
import SidecarServer
import Synchronization
import Testing
import Wire

/// Several sidecars that divide the keys of one cache. Of the keys k0 to k19, the first of two shares has ten.
@Suite struct ShareTests {
  private static let first: [Bytes] = ["k0", "k3", "k5", "k6", "k9", "k10", "k13", "k15", "k16", "k19"]
  private static let second: [Bytes] = ["k1", "k2", "k4", "k7", "k8", "k11", "k12", "k14", "k17", "k18"]
  private static let terms = "ttl=10s,window=1s,jitter=0"

  /// A link to another sidecar in this process, which can be down.
  private final class Peer: Sendable {
    let fixture: EntryFixture
    let isDown = Mutex(false)

    init(_ fixture: EntryFixture) { self.fixture = fixture }

    func link(_ share: String) throws -> ShareLink {
      ShareLink(share: try #require(KeyShare(text: share)), address: "peer") { [self] request in
        if isDown.withLock({ $0 }) { return .problem(503, "down") }
        let target = request.query.isEmpty ? request.path : "\(request.path)?\(request.query)"
        let client = APIClient(fixture)
        guard
          let answer = try? await client.send(
            request.method, target, String(buffer: request.body), headers: request.headers)
        else { return .problem(503, "no answer") }
        return .json(answer.body.utf8, status: answer.status)
      }
    }
  }

  private func fixture(_ share: String, _ more: String = "") async throws -> EntryFixture {
    try await EntryFixture("c:\(Self.terms),share=\(share)\(more)")
  }

  private func policies(_ share: String) throws -> [CachePolicy] {
    [try CachePolicy(flag: "c:\(Self.terms),share=\(share)")]
  }

  private func live(_ fixture: EntryFixture) async throws -> Set<Bytes> {
    Set(try await fixture.sidecar.list(EntryListQuery(), in: fixture.cache).entries.map(\.key))
  }

  // MARK: Requests

  @Test("Without the address of the other share, a request is answered by its name")
  func misdirected() async throws {
    let one = try await fixture("1/2")
    let client = APIClient(one)
    #expect(try await client.send("POST", "/v1/caches/c/hit/k0").status == 201)
    for (method, path) in [
      ("POST", "hit/k1"), ("PUT", "entries/k1"), ("GET", "entries/k1"), ("DELETE", "entries/k1"), ("GET", "why/k1"),
      ("PUT", "pins/k1"),
    ] {
      let answer = try await client.send(method, "/v1/caches/c/\(path)")
      #expect(answer.status == 421 && answer.body.contains("the share 2/2 of the cache c"), "\(answer)")
    }
    let batch = try await client.send("POST", "/v1/caches/c/hits", "k3\nk1\n")
    #expect(batch.status == 421 && batch.body.contains("the key k1"))
    #expect(try await one.record("k3") == nil, "a batch is taken as a whole")
    #expect(try await client.send("PUT", "/v1/caches/c/pins/k*").status == 421, "it concerns all keys")
    #expect(try await client.send("PUT", "/v1/caches/c", #"{"ttl":"1m"}"#).status == 421)
    let only = [(name: "Leasehold-Share", value: "only")]
    #expect(try await client.send("PUT", "/v1/caches/c/pins/k*", headers: only).status == 201)
  }

  @Test("With its address, any sidecar takes every request")
  func passing() async throws {
    let (one, two) = (try await fixture("1/2"), try await fixture("2/2"))
    one.links.use([try Peer(one).link("1/2"), try Peer(two).link("2/2")])
    let client = APIClient(one)
    #expect(try await client.send("POST", "/v1/caches/c/hit/k1").status == 201)
    #expect(try await client.send("POST", "/v1/caches/c/hit/k1").status == 204)
    #expect(try await two.record("k1")?.state == .live)
    #expect(try await one.record("k1") == nil)
    #expect(try await client.send("GET", "/v1/caches/c/entries/k1").body.contains("\"key\":\"k1\""))
    let hits = try await client.send("POST", "/v1/caches/c/hits", (0..<20).map { "k\($0)\n" }.joined())
    #expect(hits.body.contains(#""hits":20,"renewed":0,"coalesced":1,"registered":19"#), "\(hits)")
    let entries = try await client.send(
      "POST", "/v1/caches/c/entries", "{\"key\":\"k1\"}\n{\"key\":\"k20\"}\n{\"key\":\"k21\"}\n")
    #expect(entries.body.contains(#""entries":3,"registered":2,"known":1"#), "\(entries)")
    #expect(try await live(one).isSuperset(of: Self.first))
    #expect(try await live(two).isSuperset(of: Self.second))
    #expect(try await client.send("PUT", "/v1/caches/c/pins/k*").status == 201)
    #expect(two.cache.rules.isPinned("k1") && one.cache.rules.isPinned("k0"))
    #expect(try await client.send("PUT", "/v1/caches/c", #"{"ttl":"1m"}"#).status == 200)
    #expect([one, two].allSatisfy { $0.cache.policy.ttlMilliseconds == 60_000 })
  }

  @Test("While shares change, both owners of a key get its uses, and a failure of one is told")
  func bothOwners() async throws {
    let (old, new) = (try await fixture("1/1"), try await fixture("2/2"))
    let peer = Peer(new)
    old.links.use([try peer.link("2/2")])
    let client = APIClient(old)
    #expect(try await client.send("POST", "/v1/caches/c/hit/k1").status == 201)
    #expect(try await client.send("POST", "/v1/caches/c/hits", "k1\nk2\nk0\n").body.contains(#""hits":3,"#))
    #expect(try await live(old) == ["k0", "k1", "k2"])
    #expect(try await live(new) == ["k1", "k2"])
    peer.isDown.withLock { $0 = true }
    #expect(try await client.send("POST", "/v1/caches/c/hit/k4").status == 503)
    #expect(try await client.send("POST", "/v1/caches/c/hits", "k7\n").status == 503)
    #expect(try await live(old).isSuperset(of: ["k4", "k7"]), "this one has heard of it")
    #expect(try await client.send("POST", "/v1/caches/c/hit/k0").status == 204, "it concerns only this one")
    // The old sidecar has given the key away, and the caller's list is older.
    peer.isDown.withLock { $0 = false }
    try await old.sidecar.take(try policies("1/2"))
    new.links.use([try Peer(old).link("1/1")])
    let late = APIClient(new)
    #expect(try await late.send("POST", "/v1/caches/c/hit/k1").status == 204)
    #expect(try await late.send("POST", "/v1/caches/c/hits", "k1\nk3\n").body.contains(#""hits":2,"#))
  }

  @Test("Entries of a divided cache cannot refer to each other")
  func references() async throws {
    let client = APIClient(try await fixture("1/1"))
    let refs = #"{"refs":["k1"]}"#
    #expect(try await client.send("PUT", "/v1/caches/c/entries/k0", refs).status == 400)
    #expect(try await client.send("POST", "/v1/caches/c/hits", #"{"key":"k0","refs":["k1"]}"#).status == 400)
    #expect(try await client.send("PUT", "/v1/caches/c/entries/k0", #"{"refs":[]}"#).status == 201)
    let whole = try await EntryFixture()
    try await whole.refer("k0", to: ["k1"])
    await #expect(throws: SidecarStoreError.self) { try await whole.sidecar.take(try policies("1/2")) }
    #expect(whole.cache.share == nil, "nothing has changed")
    await #expect(throws: SidecarStoreError.self) {
      _ = try await EntryFixture("c:\(Self.terms),share=1/2", node: VirtualNode(restarting: whole.node))
    }
  }

  // MARK: A new share

  @Test("What leaves a share ends without an eviction")
  func departure() async throws {
    let fixture = try await fixture("1/1")
    for key in Self.first + Self.second { _ = await fixture.register(key, size: 10) }
    try await fixture.sidecar.scan()
    try await fixture.sidecar.take(try policies("1/2"))
    try await fixture.sidecar.scan()
    #expect(try await live(fixture) == Set(Self.first))
    #expect(try await fixture.journal().isEmpty)
    #expect(fixture.sidecar.totals(of: fixture.cache).totals.liveBytes == 100)
    #expect(fixture.node.leaseCount == Self.first.count)
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    #expect(try await fixture.journal().count == Self.first.count, "the others expire as usual")
  }

  @Test("An entry that has left its share and expired is not evicted")
  func expiredDeparture() async throws {
    let fixture = try await fixture("1/1")
    for key in ["k0", "k1"] as [Bytes] { _ = await fixture.register(key) }
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.take(try policies("1/2"))
    try await fixture.sidecar.scan()
    #expect(try await fixture.journal().compactMap { $0.item.eviction(sequence: 1)?.entry.key } == ["k0"])
    #expect(try await fixture.record("k1") == nil)
  }

  @Test("An eviction that nobody has acknowledged is cancelled when its entry leaves the share")
  func cancelledDeparture() async throws {
    let fixture = try await fixture("1/1")
    for key in ["k0", "k1", "k2"] as [Bytes] { _ = await fixture.register(key) }
    #expect(await fixture.evict("k2") == .evictionStarted)
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    #expect(try await fixture.journal().count == 3)
    try await fixture.sidecar.take(try policies("1/2"))
    try await fixture.sidecar.scan()
    let cancelled = try await fixture.journal().compactMap { item -> Bytes? in
      if case .cancel(let entry, _, _) = item.item { entry.key } else { nil }
    }
    #expect(cancelled == ["k1"], "what was deleted on request goes on")
    #expect(try await fixture.record("k1") == nil)
    #expect(try await fixture.record("k2") != nil)
  }
}
