import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore
import Testing

/// What the sidecar does with a janitor's news of its folder.
@Suite struct FolderAnswerTests {
  private func report(_ news: JanitorNews..., to fixture: EntryFixture) async throws {
    _ = try await fixture.sidecar.answer(.report(news), about: fixture.cache)
  }

  @Test("A file that is found is adopted, or gets its size corrected without a renewal")
  func found() async throws {
    let fixture = try await EntryFixture("c:ttl=100s,window=1s,jitter=0")
    _ = await fixture.register("known", size: 9)
    fixture.node.advance(milliseconds: 20_000)
    try await report(.init("known", .found, sizeBytes: 4), .init("new", .found, idleMilliseconds: 50_000), to: fixture)
    let known = try await fixture.sidecar.entry("known", in: fixture.cache)
    #expect(known?.record.sizeBytes == 4 && known?.remainingMilliseconds == 81_000)
    #expect(try await fixture.sidecar.entry("new", in: fixture.cache)?.remainingMilliseconds == 51_000)
    #expect(fixture.sidecar.totals(of: fixture.cache).totals.liveBytes == 4)
  }

  @Test(
    "An absent file ends its entry, unless other places have copies",
    arguments: [
      ("subscribers=janitor-c+me", true), ("scope=node", false), ("subscribers=janitor-c+janitor-c-s3", false),
    ])
  func absent(setting: String, ends: Bool) async throws {
    let fixture = try await EntryFixture("c:\(setting)")
    _ = await fixture.perform([("a", .hit), ("b", .hit)])
    try await report(.init("a", .absent), .init("unknown", .removed), to: fixture)
    let living = try await fixture.sidecar.answer(.living(["a", "b", "unknown"]), about: fixture.cache)
    #expect(living.entries.map(\.key) == (ends ? ["b"] : ["a", "b"]))
  }

  @Test(
    "Among the news of the kernel, or among those of a scan, the last of a file decides whether it has an entry",
    arguments: [
      [JanitorNews.Kind.written, .removed], [.opened, .removed], [.removed, .written, .opened, .removed],
      [.removed, .written], [.removed, .opened], [.written, .removed, .written], [.absent, .found], [.found, .absent],
    ], [false, true])
  func lastNews(kinds: [JanitorNews.Kind], isKnown: Bool) async throws {
    let fixture = try await EntryFixture("c:ttl=100s,window=1s,jitter=0")
    if isKnown { _ = await fixture.register("file", size: 5) }
    fixture.node.advance(milliseconds: 20_000)
    let news = kinds.map { JanitorNews("file", $0, sizeBytes: 5) } + [JanitorNews("other", .written)]
    _ = try await fixture.sidecar.answer(.report(news), about: fixture.cache)
    let living = try await fixture.sidecar.answer(.living(["file", "other"]), about: fixture.cache)
    let isGone = kinds.last == .removed || kinds.last == .absent
    #expect(living.entries.map(\.key) == (isGone ? ["other"] : ["file", "other"]))
  }

  @Test("A read before the removal of one copy renews the other copies")
  func readBeforeRemoval() async throws {
    let fixture = try await EntryFixture("c:ttl=100s,window=1s,jitter=0,subscribers=janitor-c+janitor-c-s3")
    _ = await fixture.register("file")
    fixture.node.advance(milliseconds: 20_000)
    try await report(.init("file", .opened), .init("file", .removed), to: fixture)
    #expect(try await fixture.sidecar.entry("file", in: fixture.cache)?.remainingMilliseconds == 101_000)
  }

  @Test("A hit that may be without a blob renews an entry, and makes none", arguments: ["renew", "keep"])
  func renewal(refs: String) async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0,refs=\(refs)")
    _ = await fixture.register("known")
    fixture.node.advance(milliseconds: 5_000)
    #expect(await fixture.perform([("known", .renew), ("other", .renew)]) == [.renewed, .unknown])
  }

  @Test("The pages of a comparison have every entry once")
  func pages() async throws {
    let fixture = try await EntryFixture()
    let count = JanitorRequest.maxKeys + 10
    _ = await fixture.perform((0..<count).map { (Bytes("k\($0)"), .hit) })
    _ = await fixture.evict("k7")
    let first = try await fixture.sidecar.answer(.entries(after: Bytes()), about: fixture.cache)
    let second = try await fixture.sidecar.answer(.entries(after: first.next), about: fixture.cache)
    let all = first.entries + second.entries
    #expect(second.next.isEmpty && all.count == count && Set(all.map(\.key)).count == count)
    #expect(all.filter { !$0.isLive }.map(\.key) == ["k7"])
    #expect(all.first?.usedUntilMilliseconds == fixture.node.now + 1_000)
  }
}
