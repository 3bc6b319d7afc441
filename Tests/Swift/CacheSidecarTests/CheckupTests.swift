import CacheSidecar
import InsightCore
import Primitives
import SidecarCore
import SidecarServer
import TestSupport
import Testing
import TextFormats
import Wire

/// Tests the answers of `GET /v1/doctor`, and what `leasehold doctor` concludes from them.
@Suite struct CheckupTests {
  private static let log = "/var/log/nginx/access.log"

  private func ask(_ fixture: EntryFixture) async throws -> Checkup {
    var router = HTTPRouter()
    CheckupAPI(fixture.sidecar, eventsPath: "/run/events.sock", storePatience: patience).addRoutes(to: &router)
    let answer = try await APIClient(router: router).send("GET", "/v1/doctor")
    #expect(answer.status == 200)
    return try Checkup(try JSONValue(parsing: answer.body.utf8))
  }

  @Test("A checkup shows reports of use and pending evictions")
  func reports() async throws {
    let fixture = try await EntryFixture()
    let hearing = fixture.sidecar.hearing
    hearing.listen("c", source: Self.log, prefix: "/cache/")
    await hearing.look()
    let first = try await ask(fixture)
    #expect(first.caches.map(\.heardMilliseconds) == [nil])
    #expect(first.store.problem == nil)

    var lines = LineTally()
    lines.count(.report(key: "ab/cd", .hit), of: Array("GET 200 - /cache/ab/cd".utf8)[...])
    hearing.note(lines, "c", source: Self.log)
    _ = await fixture.register("ab/cd")
    _ = await fixture.hit("ab/cd")
    _ = await fixture.evict("ab/cd")
    await hearing.look()
    fixture.node.advance(milliseconds: 3_000)
    await hearing.look()
    let cache = try #require(try await ask(fixture).caches.first)
    #expect(cache.hooks.map(\.heardMilliseconds) == [3_000])
    #expect(cache.hooks.first?.lines.latestKey == "ab/cd")
    #expect(cache.heardMilliseconds == 3_000)
    #expect(cache.owed == 1)
    #expect(cache.owedMilliseconds == 3_000)
    #expect(cache.subscribers.isEmpty)
  }

  @Test("An import does not count as use, and a restart forgets no use")
  func use() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.perform([("imported", .register(EntryRegistration(idleMilliseconds: 0)))])
    await fixture.sidecar.hearing.look()
    #expect(try await ask(fixture).caches[0].heardMilliseconds == nil)
    _ = await fixture.hit("imported")
    await fixture.sidecar.hearing.look()
    #expect(try await ask(fixture).caches[0].toldMilliseconds == 0)
    let next = try await EntryFixture(node: fixture.node)
    await next.sidecar.hearing.look()
    let cache = try await ask(next).caches[0]
    #expect(cache.toldMilliseconds == nil)
    #expect(cache.heardMilliseconds != nil)
  }

  @Test("The first use is remembered, even if its log notes it late and a restart follows at once")
  func lateNote() async throws {
    let fixture = try await EntryFixture()
    let hearing = fixture.sidecar.hearing
    hearing.listen("c", source: Self.log, prefix: "/")
    await hearing.look()
    // The store has taken the hit, and the hook has not come to note the line.
    _ = await fixture.sidecar.perform([("k", .hit)], in: fixture.cache, hook: .tail)
    await hearing.look()
    var lines = LineTally()
    lines.count(.report(key: "k", .hit), of: Array("GET 200 - /k".utf8)[...])
    hearing.note(lines, "c", source: Self.log)
    await hearing.look()
    let next = try await EntryFixture(node: VirtualNode(restarting: fixture.node))
    #expect(try await ask(next).caches[0].heardMilliseconds != nil, "before its first round")
    await next.sidecar.hearing.look()
    #expect(try await ask(next).caches[0].heardMilliseconds != nil)
  }
}
