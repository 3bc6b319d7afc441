import SidecarCore
import Testing

@Suite struct SilenceDefaultTests {
  private static let day: Int64 = 86_400_000

  @Test(
    "A cache pauses after a day, for at most thirty, unless its TTLs are short or the user has chosen",
    arguments: [
      ("c", 1, 30), ("c:ttl=25h", 1, 30), ("c:ttl=1d", 1, 30), ("c:ttl=1h,rules=main/;ttl=7d", 1, 30),
      ("c:ttl=19h", 1, 30), ("c:ttl=18h", nil, nil), ("c:ttl=23h,jitter=0", nil, nil), ("c:ttl=1h,late=1d", 1, 30),
      ("c:silence=off", nil, nil), ("c:silence=2d", 2, nil), ("c:ttl=1h,silence=1d", 1, nil),
      ("c:max-silence=9d", 1, 9), ("c:max-silence=no limit", 1, nil),
    ] as [(String, Int64?, Int64?)])
  func pause(flag: String, silenceDays: Int64?, maxDays: Int64?) throws {
    let policy = try CachePolicy(flag: flag)
    for form in [policy, try CachePolicy(name: "c", settings: policy.settings), try policy.overlaid(by: [:])] {
      #expect(form.silenceMilliseconds == silenceDays.map { $0 * Self.day })
      #expect(form.maxSilenceMilliseconds == maxDays.map { $0 * Self.day })
    }
  }

  @Test("A short TTL keeps its warning about a quiet cache, also beside a rule with a long one")
  func warning() throws {
    #expect(try CachePolicy(flag: "c:ttl=1h,rules=main/;ttl=7d").warnsWhenQuiet)
    #expect(try CachePolicy(flag: "c:ttl=20h").warnsWhenQuiet)
    #expect(try !CachePolicy(flag: "c:ttl=1d").warnsWhenQuiet)
    #expect(try !CachePolicy(flag: "c:ttl=7d").warnsWhenQuiet)
  }

  @Test("One listing does not show lost reports, but the next one with new blobs does, until a report comes")
  func unreportedBlobs() throws {
    let policy = try CachePolicy(flag: "c")
    var blobs = UnreportedBlobs()
    for minute in 1...30 as ClosedRange<Int64> {
      blobs.update(adoptedCount: UInt64(minute), reportedAtMilliseconds: 0, at: minute * 60_000)
    }
    blobs.update(adoptedCount: 30, reportedAtMilliseconds: 0, at: Self.day)
    #expect(blobs.count(under: policy) == 0)
    blobs.update(adoptedCount: 32, reportedAtMilliseconds: 0, at: Self.day + 1)
    #expect(blobs.count(under: policy) == 32)
    blobs.update(adoptedCount: 32, reportedAtMilliseconds: Self.day + 2, at: Self.day + 3)
    #expect(blobs.count(under: policy) == 0)
  }
}
