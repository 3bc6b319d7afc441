import CacheReplays
import InsightCore
import Primitives
import ShortForm
import SidecarCore
import Testing

@Suite struct AdviceTests {
  private static let day = CacheTrace.day

  private func policy(days: Int64) throws -> CachePolicy {
    try CachePolicy(flag: "c:ttl=\(days)d,memory=90d,silence=off")
  }

  private func advice(_ trace: CacheTrace, _ settings: String) throws -> Advice {
    try #require(CacheReplay(trace, try CachePolicy(flag: "c:\(settings)"), advises: true).advice()).advice
  }

  /// Each build reads the same `common` entries, and writes `fresh` ones that nobody reads. Each has 25 kB.
  private func steady(builds: Int, every pause: Int64, common: Int = 20, fresh: Int = 10) -> CacheTrace {
    let all = (0..<builds).map { build in
      CacheTrace.Build(
        at: Int64(build) * pause, keys: Array(0..<common) + (0..<fresh).map { common + build * fresh + $0 })
    }
    return CacheTrace(builds: all, sizes: Array(repeating: 25_000, count: common + builds * fresh))
  }

  @Test(
    "The advice agrees with replays under the other settings", .long,
    arguments: ShortForm.choose([AdviceCheck.Scene.limit], otherwise: AdviceCheck.Scene.allCases))
  func otherSettings(scene: AdviceCheck.Scene) throws {
    let check = try #require(try AdviceCheck(CacheTrace(seed: 1), scene))
    // With `silence`, the holidays make the leases of longer TTLs outlast half of the sample.
    let longestDays: Int64 = scene == .silence ? 10 : 30
    #expect(check.advice.options.last?.ttlMilliseconds == longestDays * Self.day)
    #expect(check.advice.sizes.count >= (scene == .limit ? 3 : 1))
    for one in check.comparisons {
      #expect(abs(one.missesError) < 0.1 && abs(one.meanError) < 0.2 && abs(one.peakError) < 0.2, "\(one)")
    }
  }

  @Test("Ten jobs for a build get the same advice as one, and every hit is counted", .long)
  func jobs() throws {
    let trace = CacheTrace(seed: 2, days: 80)
    let one = try advice(trace, "ttl=7d,silence=off")
    let replay = CacheReplay(trace.with(jobs: 10), try policy(days: 7), advises: true)
    let ten = try #require(replay.advice()).advice
    #expect(one.verdict == .longer && ten.text.prefix(40) == one.text.prefix(40), "\(one.text) \(ten.text)")
    #expect(ten.present?.hits == replay.hitCount)
  }

  @Test("A longer TTL promises nothing if the gaps have kept every entry")
  func pauses() throws {
    let trace = steady(builds: 9, every: 10 * Self.day, common: 100, fresh: 0)
    let kept = try advice(trace, "ttl=7d,silence=1d")
    #expect(kept.verdict != .longer && kept.options.allSatisfy { $0.hits <= 800 }, "\(kept.text)")
    let lost = try advice(steady(builds: 80, every: Self.day).with(jobs: 2), "ttl=12h")
    #expect(lost.verdict == .longer && lost.text.hasPrefix("With 1 day instead of 12 hours you would have 67 % fewer"))
  }

  @Test("Entries that are used daily or never need a shorter TTL, under which the cache is not empty")
  func shorter() throws {
    let advice = try advice(steady(builds: 40, every: Self.day), "ttl=7d")
    #expect(advice.verdict == .shorter)
    #expect(advice.text.hasPrefix("With 1 day instead of 7 days you would have the same number of rebuilds"))
    #expect(advice.options.allSatisfy { $0.mean.bytes >= 30 * 25_000 && $0.peak.bytes >= $0.mean.bytes })
    #expect(try #require(advice.enoughBytes) < 1_200_000 && advice.text.contains("would do"))
  }

  @Test("A limit that evicts only what nobody reads fits, also on the first day", arguments: [1_000, 7_200_000])
  func fittingLimit(pause: Int64) throws {
    let advice = try advice(steady(builds: 20, every: pause), "ttl=7d,size=2MB")
    #expect(advice.verdict == .right && advice.text.hasPrefix("The size limit of 1.9 MiB fits"), "\(advice.text)")
    // Within one window, nobody knows which entries half of the limit would hurt.
    #expect(advice.sizes.contains { $0.limitBytes == 1_000_000 } == (pause > 1_000))
    #expect(advice.sizes.contains { $0.limitBytes == 4_000_000 && $0.misses == advice.present?.misses })
  }

  @Test("A limit that is too small is named with its cost, and with one that would do")
  func smallLimit() throws {
    let trace = steady(builds: 40, every: Self.day / 2, common: 100)
    let small = try advice(trace, "ttl=7d,size=1MB")
    #expect(small.verdict == .size && small.text.contains("more rebuilds than the TTL alone"), "\(small.text)")
    let enough = try advice(trace, "ttl=7d,size=\(try #require(small.enoughBytes))")
    #expect(enough.verdict == .right && enough.text.contains("fits"), "\(enough.text)")
  }

  @Test("Until the TTL has passed twice, the advice says how much was observed, and nothing of other TTLs")
  func early() throws {
    let young = try advice(steady(builds: 11, every: Self.day), "ttl=7d")
    #expect(young.verdict == .unknown && young.options.isEmpty)
    let needed = "A TTL of 7 days can be judged after 100 hits and 14 days."
    #expect(young.text == "Too little has been observed: 200 hits in 10 days. \(needed)")
  }

  @Test("Old files that an import brings, and that go at once, change nothing")
  func importedFiles() throws {
    func advice(imported: Int) throws -> Advice {
      var sample = UseSample(at: 100 * Self.day)
      for day in 100..<130 as Range<Int64> {
        for key in 0..<10 { sample.add(logged: Bytes("\(key)"), sizeBytes: 1_000, isWrite: false, at: day * Self.day) }
      }
      for key in 0..<imported {
        sample.add(UseSample.Use(.adoption, of: Bytes("old\(key)"), size: CompactSize(1_000), at: 40 * Self.day))
      }
      return Advisor(policy: try policy(days: 7), source: .cache(Advisor.Facts())).advice(sample, at: 130 * Self.day)
    }
    let plain = try advice(imported: 0)
    #expect(plain.present?.peak.bytes == 10_000)
    #expect(try advice(imported: 5_000) == plain)
  }

  @Test("Requests for evicted entries are regrets, and deletions are not")
  func regrets() throws {
    let rules = CacheRules(policy: try policy(days: 1))
    var book = InsightBook(rules: rules, at: Moment(steady: 0, wall: 0))
    func end(_ key: Bytes, _ reason: EvictionReason, at now: Int64) {
      let eviction = RecentEvictions.Item(
        key: key, sequence: 1, generation: 1, reason: reason, sizeBytes: 10, idleMilliseconds: Self.day, at: now)
      book.note(
        [EntryEnd(eviction: eviction, hasOwnTTL: false, deadline: nil, order: .revision(1))],
        at: Moment(steady: now, wall: now))
    }
    func register(_ key: Bytes, isAdopted: Bool = false, at now: Int64) {
      book.note(
        [
          EntryUse(
            key: key, kind: .registration(refs: [], isAdopted: isAdopted), reporter: .http, before: nil,
            after: EntryFootprint(deadline: now + 1, size: CompactSize(10)), idleMilliseconds: nil, revision: 1)
        ], at: Moment(steady: now, wall: now))
    }
    end("old", .expired, at: 2 * Self.day)
    end("big", .size, at: 2 * Self.day)
    end("deleted", .deleted, at: 2 * Self.day)
    end("imported", .expired, at: 2 * Self.day)
    for key in ["old", "big", "deleted", "new", "old"] as [Bytes] { register(key, at: 3 * Self.day) }
    register("imported", isAdopted: true, at: 3 * Self.day)
    let sum = book.record.ages.sum
    #expect(sum.total(.regretted) == EntryAmount(entries: 1, bytes: 10))
    #expect(sum.total(.missed) == EntryAmount(entries: 1, bytes: 10))
    #expect(sum[.regretted, AgeLedger.bin(ofMilliseconds: 2 * Self.day)].entries == 1)
  }
}
