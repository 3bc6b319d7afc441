import CacheSidecar
import Primitives
import SidecarCore
import Testing

/// The entries of a cache do not age while hit reports may be lost.
@Suite struct HearingTests {
  private static let log = "/var/log/nginx/access.log"

  /// Lets time pass. Hearing and scans run every `step`.
  private func pass(_ milliseconds: Int64, step: Int64, _ fixture: EntryFixture) async throws {
    var left = milliseconds
    while left > 0 {
      fixture.node.advance(milliseconds: min(step, left))
      left -= step
      await fixture.sidecar.hearing.look()
      try await fixture.sidecar.scan()
    }
  }

  @Test(
    "No entry expires while the log cannot be read",
    arguments: [HearingFault.LogFault.notPermitted, .missing, .notAFile])
  func unreadableLog(_ fault: HearingFault.LogFault) async throws {
    let fixture = try await EntryFixture()
    let hearing = fixture.sidecar.hearing
    hearing.listen("c", source: Self.log, prefix: "/")
    _ = await fixture.register("old")
    try await pass(5_000, step: 1_000, fixture)
    hearing.noteLog("c", source: Self.log, fault)
    try await pass(100_000, step: 1_000, fixture)
    #expect(try await fixture.record("old")?.state == .live)
    #expect(hearing.knownState(of: "c") == .deaf)
    #expect(hearing.faults(of: "c").map(\.fault) == [.log(fault)])
    hearing.noteLog("c", source: Self.log, nil)
    await hearing.look()
    try await pass(10_000, step: 1_000, fixture)
    #expect(try await fixture.record("old")?.state == .live, "it may have been used until a moment ago")
    try await pass(12_000, step: 1_000, fixture)
    #expect(try await fixture.record("old")?.state != .live)
  }

  @Test("A hook that has to catch up never counts as working before that, also when it listens again")
  func hookThatBeginsBehind() async throws {
    let fixture = try await EntryFixture()
    let hearing = fixture.sidecar.hearing
    _ = await fixture.register("old")
    for _ in 0..<2 {
      hearing.listen("c", source: "/cache", prefix: "/", kind: .folder, isBehind: true)
      try await pass(12_000, step: 1_000, fixture)
      #expect(try await fixture.record("old")?.state == .live)
    }
    hearing.noteLog("c", source: "/cache", hasEverything: true)
    hearing.noteLog("c", source: "/cache", isBehind: false)
    try await pass(12_000, step: 1_000, fixture)
    #expect(try await fixture.record("old")?.state != .live)
  }

  @Test("A sidecar that stops just after it has caught up does not stay deaf for the others")
  func stopAfterCatchingUp() async throws {
    let first = try await EntryFixture("c:ttl=1h")
    await first.sidecar.hearing.look()
    let second = try await EntryFixture("c:ttl=1h", node: first.node, hearer: "second")
    second.sidecar.hearing.listen("c", source: "/cache", prefix: "/", kind: .folder, isBehind: true)
    await second.sidecar.hearing.look()
    try await pass(11_000, step: 11_000, first)
    #expect(first.sidecar.hearing.knownState(of: "c") == .deaf)
    second.sidecar.hearing.noteLog("c", source: "/cache", isBehind: false)
    await second.sidecar.finish()
    try await pass(11_000, step: 11_000, first)
    #expect(first.sidecar.hearing.knownState(of: "c") == .hears)
  }

  @Test("With when-deaf=evict, entries expire all the same")
  func whenDeafEvict() async throws {
    let fixture = try await EntryFixture("c:ttl=10s,window=1s,jitter=0,when-deaf=evict")
    fixture.sidecar.hearing.listen("c", source: Self.log, prefix: "/")
    fixture.sidecar.hearing.noteLog("c", source: Self.log, .missing)
    _ = await fixture.register("k")
    try await pass(12_000, step: 1_000, fixture)
    #expect(try await fixture.record("k")?.state != .live)
  }

  @Test("An eviction is dropped when another sidecar has stopped receiving reports")
  func lateNews() async throws {
    let fixture = try await EntryFixture()
    _ = await fixture.register("k")
    await fixture.sidecar.hearing.look()
    // The records of the other sidecars were read a moment before the entry expires.
    fixture.node.advance(milliseconds: 10_500)
    await fixture.sidecar.hearing.look()
    var record = HearingRecord()
    (record.isDeaf, record.aliveAtMilliseconds) = (true, fixture.node.now)
    fixture.node.put(fixture.layout.hearing(of: "c", by: "other"), record.encoded())
    fixture.node.put(fixture.layout.hearingNews(of: "c"), Bytes())
    fixture.node.advance(milliseconds: 501)
    try await fixture.sidecar.scan()
    #expect(try await fixture.record("k")?.state == .live)
  }

  @Test("A sidecar that joins does not end a silence")
  func newSidecar() async throws {
    let flag = "c:ttl=10s,window=1s,jitter=0,silence=5s"
    let first = try await EntryFixture(flag)
    _ = await first.register("k")
    try await pass(9_000, step: 1_000, first)
    #expect(first.sidecar.hearing.knownState(of: "c") == .silent)
    let second = try await EntryFixture(flag, node: first.node, hearer: "second")
    try await pass(30_000, step: 1_000, second)
    #expect(second.sidecar.hearing.knownState(of: "c") == .silent)
    #expect(try await second.record("k")?.state == .live)
  }

  @Test("A restart remembers that reports were missing")
  func restart() async throws {
    let fixture = try await EntryFixture()
    fixture.sidecar.hearing.listen("c", source: Self.log, prefix: "/")
    _ = await fixture.register("k")
    fixture.sidecar.hearing.noteLog("c", source: Self.log, .notPermitted)
    try await pass(9_000, step: 1_000, fixture)
    let second = try await EntryFixture(node: VirtualNode(restarting: fixture.node))
    try await pass(5_000, step: 1_000, second)
    #expect(try await second.record("k")?.state == .live)
  }
}
