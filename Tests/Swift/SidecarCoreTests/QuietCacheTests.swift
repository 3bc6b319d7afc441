import Primitives
import SidecarCore
import Testing

@Suite("Warnings about quiet caches") struct QuietCacheTests {
  private static let hour: Int64 = 3_600_000
  private static let day = 24 * hour

  private func hearing(reportedAt: Int64, _ change: (inout HearingRecord) -> Void = { _ in }) -> CacheHearing {
    var record = HearingRecord()
    record.reportedAtMilliseconds = reportedAt
    change(&record)
    return CacheHearing(["s": record])
  }

  /// Returns the time of the first look at which the cache counts as quiet; nil if there is none until `end`.
  private func firstWarning(
    _ watch: inout QuietWatch, _ policy: CachePolicy, reportedAt: Int64, until end: Int64, step: Int64
  ) -> Int64? {
    for now in stride(from: reportedAt, through: end, by: Int(step)) {
      var record = HearingRecord()
      (record.reportedAtMilliseconds, record.aliveAtMilliseconds) = (reportedAt, now)
      if let since = watch.look(CacheHearing(["s": record]), policy, at: now) {
        #expect(since == reportedAt)
        return now
      }
    }
    return nil
  }

  @Test(
    "The warning comes when half of the time until the first loss has passed",
    arguments: ["10s", "1m", "2h", "7d", "90d"])
  func inTime(_ ttl: String) throws {
    let policy = try CachePolicy(flag: "c:ttl=\(ttl),silence=off")
    var watch = QuietWatch(at: 0)
    let life = policy.ttlMilliseconds
    let first = firstWarning(&watch, policy, reportedAt: 500, until: 500 + life, step: max(500, life / 10_000))
    let warned = try #require(first)
    #expect(warned - 500 <= life / 2)
    #expect(warned - 500 > life / 4, "not for a short pause")
  }

  @Test("A cache that is used once a day causes no warning")
  func onceADay() throws {
    let policy = try CachePolicy(flag: "c:silence=off")
    var watch = QuietWatch(at: 0)
    for day in 0..<Int64(60) {
      // The cache is used early on one day, and late on the next.
      let used = day * Self.day + (day.isMultiple(of: 2) ? Self.hour / 2 : 23 * Self.hour)
      let next = (day + 1) * Self.day + (day.isMultiple(of: 2) ? 23 * Self.hour : Self.hour / 2)
      let warned = firstWarning(&watch, policy, reportedAt: used, until: next, step: Self.hour / 4)
      #expect(warned == nil)
    }
  }

  @Test("A cache with a short TTL causes one warning per quiet period")
  func rhythm() throws {
    let policy = try CachePolicy(flag: "c:ttl=1d,silence=off")
    var watch = QuietWatch(at: 0)
    var warnings: [Int64] = []
    for day in 0..<Int64(30) {
      let evening = day * Self.day + 17 * Self.hour
      for hour in 9...17 {
        let now = day * Self.day + Int64(hour) * Self.hour
        #expect(watch.look(hearing(reportedAt: now), policy, at: now) == nil)
      }
      let morning = evening + 16 * Self.hour
      if firstWarning(&watch, policy, reportedAt: evening, until: morning, step: Self.hour / 4) != nil {
        warnings.append(day)
      }
    }
    #expect(warnings == [0])
    let evening = 30 * Self.day
    let warned = firstWarning(&watch, policy, reportedAt: evening, until: evening + 7 * Self.day, step: Self.hour / 4)
    #expect(try #require(warned) < evening + policy.ttlMilliseconds)
  }

  @Test("There is no warning when the policy keeps the cache or reports are known to be missing")
  func kept() throws {
    var watch = QuietWatch(at: 0)
    let silent = try CachePolicy(flag: "c:ttl=2h,silence=1h")
    #expect(watch.look(hearing(reportedAt: 0), silent, at: Self.day) == nil)
    let policy = try CachePolicy(flag: "c:ttl=2h")
    let deaf = hearing(reportedAt: 0) { ($0.isDeaf, $0.aliveAtMilliseconds) = (true, Self.day) }
    #expect(watch.look(deaf, policy, at: Self.day) == nil)
    let heard = hearing(reportedAt: 0) {
      ($0.unheardUntilMilliseconds, $0.aliveAtMilliseconds) = (Self.day, Self.day + Self.hour)
    }
    #expect(watch.look(heard, policy, at: Self.day + Self.hour / 2) == nil)
    #expect(watch.look(heard, policy, at: Self.day + Self.hour) == Self.day)
    let evicting = try CachePolicy(flag: "c:ttl=2h,when-deaf=evict")
    #expect(watch.look(deaf, evicting, at: Self.day) != nil, "it ages all the same")
  }

  @Test("After a restart, reports of the last minute may be missing")
  func restart() throws {
    let policy = try CachePolicy(flag: "c:ttl=20s")
    var watch = QuietWatch(at: 100_000)
    #expect(watch.look(hearing(reportedAt: 50_000), policy, at: 101_000) == nil)
    #expect(watch.look(hearing(reportedAt: 50_000), policy, at: 110_000) == 100_000)
  }

  @Test("The recommended setting keeps the cache")
  func advice() throws {
    for (ttl, setting) in [("7d", "silence=1d"), ("2h", "silence=1h"), ("90d", "silence=1d"), ("1s", "silence=1s")] {
      let policy = try CachePolicy(flag: "c:ttl=\(ttl)")
      #expect(CachePolicy.advisedSilence(forTTLMilliseconds: policy.ttlMilliseconds) == setting)
    }
  }

  @Test("A forecast omits pinned entries")
  func forecast() {
    var forecast = QuietForecast()
    func entry(_ remaining: Int64) -> AgedEntry {
      AgedEntry(
        key: "k", record: EntryRecord(sizeBytes: 5, registeredAtMilliseconds: 0, ttlMilliseconds: 1),
        remainingMilliseconds: remaining)
    }
    forecast.add(entry(1), isPinned: true)
    #expect(forecast.entries == 0)
    for remaining in [40, 20, 30] as [Int64] { forecast.add(entry(remaining), isPinned: false) }
    forecast.add(entry(99), isPinned: true)
    #expect((forecast.entries, forecast.bytes) == (3, 15))
    #expect((forecast.firstLossMilliseconds, forecast.lastLossMilliseconds) == (20, 40))
  }
}
