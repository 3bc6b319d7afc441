import CacheSidecar
import Primitives
import Testing

/// The owner of a cache whose entries age without hit reports is warned about the losses.
@Suite struct QuietTests {
  private static let day: Int64 = 86_400_000

  private func pass(_ milliseconds: Int64, _ fixture: EntryFixture) async throws {
    let end = fixture.node.now + milliseconds
    while fixture.node.now < end {
      fixture.node.advance(milliseconds: min(Self.day / 8, end - fixture.node.now))
      await fixture.sidecar.hearing.look()
      await fixture.sidecar.quiet.look()
      try await fixture.sidecar.scan()
    }
  }

  @Test("The warning about a quiet cache says when the cache will be empty")
  func warning() async throws {
    let fixture = try await EntryFixture("c:ttl=8d,window=1h,jitter=0,silence=off")
    _ = await fixture.register("a", size: 5)
    try await pass(Self.day, fixture)
    _ = await fixture.register("b", size: 7)
    await fixture.sidecar.hearing.look()
    let last = fixture.node.now
    try await pass(3 * Self.day, fixture)
    #expect(fixture.sidecar.quiet.warning(of: "c") == nil)
    try await pass(Self.day, fixture)
    let warning = try #require(fixture.sidecar.quiet.warning(of: "c"))
    #expect(warning.entries == 2 && warning.bytes == 12 && warning.setting == "silence=1d")
    let empty = last + 8 * Self.day + 3_600_000
    #expect(warning.emptyAtMilliseconds == empty)
    #expect(warning.firstLossAtMilliseconds == empty - Self.day)
    // The forecast comes true.
    fixture.node.advance(milliseconds: empty - fixture.node.now - 10)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("b")?.state == .live)
    fixture.node.advance(milliseconds: 20)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("b")?.state != .live)
  }

  @Test("A report of use ends the warning about a quiet cache")
  func report() async throws {
    let fixture = try await EntryFixture("c:ttl=8d,silence=off")
    _ = await fixture.register("a")
    try await pass(5 * Self.day, fixture)
    #expect(fixture.sidecar.quiet.warning(of: "c") != nil)
    _ = await fixture.hit("a")
    try await pass(Self.day / 8, fixture)
    #expect(fixture.sidecar.quiet.warning(of: "c") == nil)
  }

  @Test("The warning includes what another sidecar has registered before it stopped")
  func stoppedSidecar() async throws {
    let flag = "c:ttl=1h,window=1m,jitter=0,when-deaf=evict"
    let fixture = try await EntryFixture(flag)
    try await fixture.sidecar.scan()
    let other = try await EntryFixture(flag, node: fixture.node, hearer: "other")
    _ = await other.register("a", size: 5)
    await other.sidecar.hearing.look()
    // The next scan would come after an hour.
    for _ in 0..<40 {
      fixture.node.advance(milliseconds: 60_000)
      await fixture.sidecar.hearing.look()
      await fixture.sidecar.quiet.look()
    }
    let warning = try #require(fixture.sidecar.quiet.warning(of: "c"))
    #expect(warning.entries == 1 && warning.bytes == 5)
  }

  @Test("A quiet cache with only pinned entries causes no warning")
  func pinnedOnly() async throws {
    let fixture = try await EntryFixture("c:ttl=8d,rules=kept/;pin")
    _ = await fixture.register("kept/a")
    try await pass(6 * Self.day, fixture)
    #expect(fixture.sidecar.quiet.warning(of: "c") == nil)
  }
}
