import CacheSidecar
import Primitives
import Testing

/// A cache with `silence=1h` and `ttl=2h` for which nothing is reported for a week.
@Suite struct SilentWeekTests {
  private static let minute: Int64 = 60_000
  private static let step = 5 * minute
  private static let pulse: Bytes = "pulse"

  /// Lets time pass in steps. With `reports`, one entry is used all the time.
  private func pass(
    _ milliseconds: Int64, reports: Bool, _ fixture: EntryFixture, afterEach: () async throws -> Void = {}
  ) async throws {
    let end = fixture.node.now + milliseconds
    while fixture.node.now < end {
      fixture.node.advance(milliseconds: Self.step)
      if reports { #expect(await fixture.hit(Self.pulse) != nil) }
      await fixture.sidecar.hearing.look()
      try await fixture.sidecar.scan()
      try await afterEach()
    }
  }

  private func isLive(_ key: Bytes, _ fixture: EntryFixture) async throws -> Bool {
    try await fixture.record(key)?.state == .live
  }

  /// Checks that these entries, which are not used any more, expire at the usual time while reports arrive.
  private func expectUsualLives(of keys: [Bytes], _ fixture: EntryFixture) async throws {
    let policy = fixture.cache.policy
    let jitter = policy.ttlMilliseconds * policy.jitterPercent / 100
    let longest = policy.ttlMilliseconds + policy.windowMilliseconds + jitter
    let begun = fixture.node.now
    var lives: [Bytes: Int64] = [:]
    try await pass(longest + Self.step, reports: true, fixture) {
      for key in keys where lives[key] == nil {
        if try await !isLive(key, fixture) { lives[key] = fixture.node.now - begun }
      }
    }
    #expect(lives.count == keys.count, "some never go")
    #expect(lives.values.allSatisfy { $0 >= policy.ttlMilliseconds }, "\(lives)")
  }

  @Test("A week without reports evicts nothing, and entries expire normally afterwards")
  func silence() async throws {
    let fixture = try await EntryFixture("c:ttl=2h,silence=1h")
    let keys = (0..<12).map { Bytes("k\($0)") }
    #expect(await fixture.register(Self.pulse) == .registered)
    for key in keys { _ = await fixture.register(key) }
    try await expectUsualLives(of: keys, fixture)
    for key in keys {
      #expect(await fixture.register(key) == .revived)
      try await pass(Self.step, reports: false, fixture)
    }
    try await pass(7 * 24 * 60 * Self.minute, reports: false, fixture)
    #expect(fixture.sidecar.hearing.knownState(of: "c") == .silent)
    for key in keys + [Self.pulse] { #expect(try await isLive(key, fixture), "\(key) is gone") }
    // The first report ends the silence.
    #expect(await fixture.hit(Self.pulse) != nil)
    await fixture.sidecar.hearing.look()
    #expect(fixture.sidecar.hearing.knownState(of: "c") == .hears)
    try await expectUsualLives(of: keys, fixture)
    #expect(try await isLive(Self.pulse, fixture))
  }
}
