import InsightCore
import Primitives
import SidecarCore
import Testing

/// Compares the advice, which knows only the cache under its present TTL, with replays under the other TTLs.
@Suite struct AdviceTests {
  private static let day = CacheTrace.day

  private func policy(days: Int64) throws -> CachePolicy { try CachePolicy(flag: "c:ttl=\(days)d,memory=90d") }

  private func replay(_ trace: CacheTrace, days: Int64) throws -> CacheReplay {
    CacheReplay(trace, try policy(days: days), measuredFrom: 30 * Self.day)
  }

  /// The prediction is right for a use that goes on as before. In the trace it does not: projects begin and end, and
  /// the cache fills during the first month. It is off by at most 1.5 % of the hits and a tenth of the space that
  /// changes.
  @Test("The advice agrees with a replay under other TTLs", arguments: [1, 2, 3] as [UInt64])
  func otherTTLs(seed: UInt64) throws {
    let trace = CacheTrace(seed: seed)
    let present = try policy(days: 7)
    let book = InsightBook(rules: CacheRules(policy: present), at: Moment(steady: 0, wall: 0))
    let now = CacheReplay(trace, present, measuredFrom: 30 * Self.day, telling: book)
    let known = try #require(now.book)
    #expect(known.deadlines.tally.total.entries == Int64(now.liveCount))
    let advice = Advisor(policy: present, live: EntryAmount(entries: 1 << 40, bytes: 1 << 60)).advice(known.record.ages)
    #expect(advice.verdict == .longer, "\(advice.text)")
    let measured = Double(trace.days - 30) * Double(Self.day)
    for days in [2, 3, 5, 10, 14, 21] as [Int64] {
      let option = try #require(advice.options.first { $0.ttlMilliseconds == days * Self.day }, "\(days) days")
      let other = try replay(trace, days: days)
      let hits = Double(other.hits) / Double(now.hits) - 1
      let bytes = (other.byteMilliseconds - now.byteMilliseconds) / measured
      #expect(abs(option.hitsChange - hits) < 0.015, "\(days) days: \(option.hitsChange) instead of \(hits)")
      #expect(
        abs(Double(option.change.bytes) / bytes - 1) < 0.1, "\(days) days: \(option.change.bytes) instead of \(bytes)")
    }
  }

  @Test("Without enough use there is no advice")
  func tooLittle() throws {
    let present = try policy(days: 7)
    var book = AgeBook()
    #expect(Advisor(policy: present, live: EntryAmount()).advice(book).verdict == .unknown)
    book.advance(to: 0)
    for hour in 1...400 as ClosedRange<Int64> {
      book.advance(to: hour * 3_600_000)
      book.note(.hit, ageMilliseconds: 7_200_000, size: CompactSize(1), at: hour * 3_600_000)
    }
    let advice = Advisor(policy: present, live: EntryAmount(entries: 9, bytes: 9)).advice(book)
    #expect(advice.verdict == .unknown && advice.text.contains("No entry has been evicted"))
    // What a shorter TTL would lose is known all the same.
    #expect(advice.options.allSatisfy { $0.ttlMilliseconds <= present.ttlMilliseconds } && !advice.options.isEmpty)
  }

  @Test("Until the TTL has passed twice, the advice says how much was observed, and nothing of other TTLs")
  func early() throws {
    let advisor = Advisor(policy: try policy(days: 7), live: EntryAmount(entries: 500, bytes: 500_000))
    let young = advisor.advice(dailyBook(.expired, days: 10))
    #expect(young.verdict == .unknown && young.options.isEmpty)
    #expect(
      young.text
        == "Too little has been observed: 2,400 hits in 10 days. A TTL of 7 days can be judged after 100 hits and 14 days."
    )
    #expect(advisor.advice(dailyBook(.expired, days: 15)).verdict == .shorter)
    // That the cache is full shows at once.
    let full = advisor.advice(dailyBook(.squeezed, days: 10))
    #expect(full.verdict == .size && full.options.isEmpty)
  }

  @Test("Old files that an import brings, and that go at once, do not count as what goes each day")
  func importedFiles() throws {
    let present = try policy(days: 7)
    let hour: Int64 = 3_600_000
    func end(_ key: String, at now: Int64, registeredAt: Int64) -> EntryEnd {
      let eviction = RecentEvictions.Item(
        key: Bytes(key), sequence: 1, generation: 1, reason: .expired, sizeBytes: 1_000, idleMilliseconds: 8 * Self.day,
        at: now)
      return EntryEnd(
        eviction: eviction, hasOwnTTL: false, registeredAt: registeredAt, deadline: nil, order: .revision(1))
    }
    func advice(imported: Int) -> Advice {
      var book = InsightBook(rules: CacheRules(policy: present), at: Moment(steady: 0, wall: 0))
      for step in 1...24 * 20 as ClosedRange<Int64> {
        let now = Moment(steady: step * hour, wall: step * hour)
        book.advance(to: now)
        let use = EntryUse(
          key: "k", kind: .hit, reporter: .http, before: nil, after: nil, idleMilliseconds: Self.day)
        book.note(Array(repeating: use, count: 10), at: now)
        if step == 24 * 15 {
          book.note((0..<imported).map { end("old\($0)", at: now.wall, registeredAt: now.wall - 10_000) }, at: now)
        }
        if step > 24 * 8 { book.note([end("\(step)", at: now.wall, registeredAt: now.wall - 8 * Self.day)], at: now) }
      }
      return Advisor(policy: present, live: EntryAmount(entries: 5_000, bytes: 5_000_000)).advice(book.record.ages)
    }
    let plain = advice(imported: 0)
    #expect(!plain.options.isEmpty && plain.verdict != .unknown)
    #expect(advice(imported: 50_000) == plain)
  }

  /// Every entry is used again after a day or never.
  private func dailyBook(_ end: AgeEvent, back: AgeEvent? = nil, days: Int64 = 80) -> AgeBook {
    var book = AgeBook()
    book.advance(to: 0)
    for hour in 1...24 * days {
      let now = hour * 3_600_000
      book.advance(to: now)
      for _ in 0..<10 { book.note(.hit, ageMilliseconds: Self.day, size: CompactSize(1_000), at: now) }
      if hour > 24 * 8 { book.note(end, ageMilliseconds: 8 * Self.day, size: CompactSize(1_000), at: now) }
      if let back, hour > 24 * 9 { book.note(back, ageMilliseconds: 9 * Self.day, size: CompactSize(1_000), at: now) }
    }
    return book
  }

  @Test("A cache whose entries are used daily or never needs a shorter TTL")
  func shorter() throws {
    let live = EntryAmount(entries: 500, bytes: 500_000)
    let advice = Advisor(policy: try policy(days: 7), live: live).advice(dailyBook(.expired))
    #expect(advice.verdict == .shorter, "\(advice.text)")
    #expect(advice.text.hasPrefix("With 1 day instead of 7 days you would lose 0 % of the hits and save"))
  }

  @Test("A full cache needs space, not another TTL")
  func full() throws {
    let advice = Advisor(policy: try policy(days: 14), live: EntryAmount(entries: 500, bytes: 500_000))
      .advice(dailyBook(.squeezed, back: .missed))
    #expect(advice.verdict == .size)
    #expect(
      advice.text.contains("entries go 8 days after their last use, before the TTL of 14 days. 8.2 % of the requests"))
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
