import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore
import Testing

/// Uses that are reported late, twice and in any order, on a virtual clock.
@Suite struct LateUseTests {
  private static let hour: Int64 = 3_600_000
  private static let day = 24 * hour

  private func report(_ fixture: EntryFixture, _ key: Bytes, ago: Int64) async -> EntryOutcome? {
    await fixture.perform([(key, JanitorNews(key, .loggedRead, sizeBytes: 5, idleMilliseconds: ago).request)])[0]
  }

  private func isLive(_ fixture: EntryFixture, _ key: Bytes, after time: Int64) async throws -> Bool {
    fixture.node.advance(milliseconds: time)
    try await fixture.sidecar.scan()
    return try await fixture.record(key)?.state == .live
  }

  @Test("Over a year, an entry goes after TTL and margin from its true last use, and never before")
  func year() async throws {
    let fixture = try await EntryFixture("c:ttl=7d,late=2d,jitter=0,silence=off")
    var random = SeededGenerator(seed: 43)
    let step = 6 * Self.hour
    // Each entry is used at intervals of up to the TTL, until its last day.
    var lastUses: [Bytes: Int64] = [:]
    var records: [Int64: [(key: Bytes, at: Int64)]] = [:]
    for number in 1...12 {
      let key = Bytes("k\(number)")
      var time: Int64 = 0
      while time < Int64(number) * 29 * Self.day {
        lastUses[key] = time
        for _ in 0..<2 {
          records[time + Int64.random(in: 0...8, using: &random) * step, default: []].append((key, time))
        }
        time += Int64.random(in: 1...28, using: &random) * step
      }
    }
    for now in stride(from: 0, to: 365 * Self.day, by: Int64.Stride(step)) {
      for record in (records[now] ?? []).shuffled(using: &random) {
        _ = await report(fixture, record.key, ago: now - record.at)
      }
      try await fixture.sidecar.scan()
      for (key, last) in lastUses where now >= 2 * Self.day {
        let isLive = try await fixture.record(key)?.state == .live
        try #require(isLive == (now <= last + 9 * Self.day), "\(key) in hour \(now / Self.hour)")
      }
      fixture.node.advance(milliseconds: step)
    }
    for key in lastUses.keys { #expect(try await fixture.record(key)?.generation == 1, "evicted only once") }
  }

  /// The bound is that of the guarantees: TTL, jitter, window and margin of heard time, and at most one TTL for gaps.
  @Test("With the shipped policy, weekends and restarts, what is used stays and the rest goes in time")
  func shippedYear() async throws {
    let year = try LateYear(seed: 1)
    try await year.run()
    #expect(year.keys == LateYear.dailyKeys)
    // Otherwise the year has proved little.
    let counts = year.model.counts
    #expect(["deleted", "restart", "outage", "silent hours"].allSatisfy { counts[$0] != nil }, "\(counts)")
  }

  @Test("A late record does not shorten what a hit has given")
  func afterHit() async throws {
    let fixture = try await EntryFixture("c:ttl=7d,late=2d,jitter=0,silence=off")
    _ = await fixture.hit("k")
    #expect(try await isLive(fixture, "k", after: 5 * Self.day))
    #expect(await fixture.hit("k") == .renewed)
    #expect(await report(fixture, "k", ago: 2 * Self.day) == .known)
    #expect(try await isLive(fixture, "k", after: 9 * Self.day))
  }

  @Test("Only a use after the last known one cancels an eviction, and gives the time that is left of it")
  func cancels() async throws {
    let fixture = try await EntryFixture("c:ttl=7d,late=2d,jitter=0,silence=off")
    #expect(await report(fixture, "k", ago: 1) == .registered)
    #expect(try await !isLive(fixture, "k", after: 10 * Self.day))
    #expect(await report(fixture, "k", ago: 10 * Self.day) == .evicting)
    #expect(await report(fixture, "k", ago: 6 * Self.day) == .revived)
    #expect(try await isLive(fixture, "k", after: 3 * Self.day))
    #expect(try await !isLive(fixture, "k", after: 2 * Self.hour))
    #expect(await report(fixture, "k", ago: 6 * Self.day) == .revived)
    #expect(await fixture.hit("k") == .renewed)
    #expect(try await isLive(fixture, "k", after: 9 * Self.day))
  }
}
