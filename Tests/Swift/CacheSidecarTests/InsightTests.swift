import CacheSidecar
import InsightCore
import Primitives
import SidecarCore
import TestSupport
import Testing
import TextFormats

/// What a sidecar learns while it works: the answers for the page, `advise` and `why`.
@Suite struct InsightTests {
  private func ask(_ sidecar: Sidecar, _ path: String, _ resource: String = "c") async throws -> JSONValue {
    let answer = try await APIClient(sidecar).send("GET", "/v1/caches/\(resource)/\(path)")
    #expect(answer.status == 200, "\(answer.body)")
    return try JSONValue(parsing: Array(answer.body.utf8))
  }

  private func list(_ value: JSONValue?) -> [JSONValue] { if case .array(let values)? = value { values } else { [] } }

  private func whole(_ value: JSONValue?) -> Int64? { if case .integer(let number)? = value { number } else { nil } }

  private func sidecar(_ node: VirtualNode, _ flag: String, name: Hearer = "sidecar", folder: String? = nil)
    async throws -> Sidecar
  {
    try await EntryFixture(flag, node: node, hearer: name) { $0.dataFolder = folder }.sidecar
  }

  @Test("What goes when follows registrations, hits, pins and evictions without a scan")
  func future() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0,size=high=1GiB")
    try await fixture.sidecar.scan()
    #expect(try await APIClient(fixture).send("PUT", "/v1/caches/c/pins/kept/*").status == 201)
    for number in 0..<10 { _ = await fixture.register(Bytes("a/\(number)"), size: 100) }
    _ = await fixture.register("kept/1", size: 5)
    fixture.node.advance(milliseconds: 4_000)
    for number in 0..<4 { #expect(await fixture.hit(Bytes("a/\(number)")) == .renewed) }
    for number in 0..<3 { _ = await fixture.register(Bytes("b/\(number)"), size: 1_000) }
    #expect(await fixture.evict("a/9") == .evictionStarted)
    let future = try await ask(fixture.sidecar, "future")
    #expect(future["state"] == .text("counted"))
    #expect(future["live"] == .object([JSONMember("entries", .integer(13)), JSONMember("bytes", .integer(3_905))]))
    #expect(whole(future["pinned"]?["entries"]) == 1)
    // Leases are 11 s long: five entries were not used for 4 s.
    let bins = list(future["bins"]).map { whole($0["entries"]) ?? -1 }
    #expect(bins.reduce(0, +) == 12 && bins[5...7].reduce(0, +) == 5 && bins[9...].reduce(0, +) == 7)
    #expect(list(future["prefixes"]).map { $0["prefix"] } == [.text("b/"), .text("a/")])
    let next = list(future["next"])
    #expect(next.count == 12 && next.prefix(5).map { $0["key"] } == (4..<9).map { .text("a/\($0)") })
    #expect(next[0]["idle"] == .number(4) && next[0]["remaining"] == .number(7))
    #expect(whole(future["size"]?["high"]) == 1 << 30)
  }

  @Test("A registration, a renewal and a revival are counted before they are answered")
  func countsBeforeAnswer() async throws {
    let fixture = try await EntryFixture()
    let cache = fixture.cache
    func answer(to request: EntryRequest) async -> (outcome: EntryOutcome?, entries: Int, hits: Int64) {
      await withCheckedContinuation { continuation in
        // Held back, so that the batcher itself calls the completion.
        fixture.node.holdProposals()
        fixture.sidecar.batcher.perform([("k", request)], in: cache, by: .http) { results in
          continuation.resume(
            returning: cache.insight.update { book, _ in
              (try? results[0].get(), book.deadlines.tally.next.count, book.totals.total(.hit).entries)
            })
        }
        fixture.node.releaseHeld()
      }
    }
    #expect(await answer(to: .register(EntryRegistration())) == (.registered, 1, 0))
    fixture.node.advance(milliseconds: 4_000)
    #expect(await answer(to: .hit) == (.renewed, 1, 1))
    fixture.node.advance(milliseconds: 12_000)
    try await fixture.sidecar.scan()
    #expect(await answer(to: .hit) == (.revived, 1, 2))
  }

  @Test("A sidecar that starts late counts what is there, and one that evicts nothing hears of evictions")
  func severalSidecars() async throws {
    let store = VirtualNode()
    let first = try await sidecar(store, "c:ttl=10s,window=1s,jitter=0", name: "first")
    let cache = try #require(first.caches["c"])
    _ = await first.perform(
      (0..<20).map { (Bytes("k\($0)"), .register(EntryRegistration(sizeBytes: 7))) }, in: cache, hook: .batch)
    let second = try await sidecar(store, "c:ttl=10s,window=1s,jitter=0", name: "second")
    let running = Task { await second.run() }
    defer { running.cancel() }
    try await eventually("the count of the second sidecar") {
      try await whole(ask(second, "future")["live"]?["bytes"]) == 140
    }
    _ = await first.perform([("k3", .evict)], in: cache, hook: .http)
    try await eventually("the news of the eviction") {
      try await whole(ask(second, "future")["live"]?["entries"]) == 19
    }
    // Without files there is only what the store says.
    #expect(try await ask(second, "why/k3")["state"] == .text("evicting"))
  }

  @Test("Figures and stories survive a restart")
  func restart() async throws {
    let folder = TemporaryDirectory()
    let store = VirtualNode()
    // Times of day that fit into a chronicle, which knows no year before 1970.
    store.advance(milliseconds: 100 * 86_400_000)
    let first = try await sidecar(store, "c:ttl=10s,window=1s,jitter=0", folder: folder.path)
    let cache = try #require(first.caches["c"])
    try await first.renewingRefs(1) {
      _ = await first.perform([("ac/1", .register(EntryRegistration(refs: ["k"])))], in: cache, hook: .http)
    }
    _ = await first.perform([("k", .read(sizeBytes: 150))], in: cache, hook: .syslog)
    store.advance(milliseconds: 5_000)
    try await first.renewingRefs(1) {
      _ = await first.perform([("k", .hit), ("ac/1", .hit)], in: cache, hook: .tail)
    }
    store.advance(milliseconds: 12_000)
    try await first.scan()
    let running = Task { await first.run() }
    running.cancel()
    await running.value

    let second = try await sidecar(store, "c:ttl=10s,window=1s,jitter=0", folder: folder.path)
    let story = try await ask(second, "why/k")
    #expect(story["state"] == .text("evicting"))
    #expect(story["registered"]?["by"] == .text("syslog"))
    #expect(story["hit"]?["by"] == .text("tail"))
    #expect(story["went"]?["why"] == .text("expired"))
    #expect(story["referrers"] == .array([.text("ac/1")]))
    let ages = list(try await ask(second, "advice")["ages"])
    #expect(ages.reduce(0) { $0 + (whole($1["hits"]) ?? 0) } == 2)
    #expect(ages.reduce(0) { $0 + (whole($1["evictions"]) ?? 0) } == 2)
    // Asked for again, after the restart.
    _ = await second.perform([("k", .register(EntryRegistration()))], in: try #require(second.caches["c"]), hook: .http)
    #expect(try await ask(second, "why/k")["state"] == .text("live"))
  }

  @Test("The memory belongs to the configuration, and does not become an override")
  func memorySetting() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,memory=7d")
    let client = APIClient(fixture)
    let policy = try JSONValue(parsing: Array(try await client.send("GET", "/v1/caches/c").body.utf8))["policy"]
    #expect(policy?["memory"] == .text("7d"))
    #expect(try await client.send("PUT", "/v1/caches/c", #"{"ttl":"20s","memory":"7d"}"#).status == 200)
    #expect(fixture.cache.rules.overrides == ["ttl": "20s"])
    #expect(fixture.cache.policy.chronicleMilliseconds == 7 * 86_400_000)
    let refused = try await client.send("PUT", "/v1/caches/c", #"{"memory":"1d"}"#)
    #expect(refused.status == 400 && refused.body.contains("configuration of each sidecar"))
  }
}
