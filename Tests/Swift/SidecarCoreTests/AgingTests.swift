import Primitives
import SidecarCore
import Testing

@Suite struct AgingTests {
  private typealias Span = HearingHistory.Span

  private static let hour: Int64 = 3_600_000
  private static let day = 24 * hour
  /// The wall clock's lead over the store's.
  private static let date: Int64 = 1_800_000_000_000

  private func aging(
    _ flag: String = "c:ttl=7d,jitter=0", gaps: [Span] = [], stops: [Span] = [], missingSince: Int64? = nil,
    at now: Int64
  ) throws -> Aging {
    var history = HearingHistory()
    for gap in gaps { history.add(gap: gap) }
    for stop in stops { history.add(stop: stop) }
    return Aging(
      try CachePolicy(flag: flag), HeardTime(history, missingSinceMilliseconds: missingSince),
      at: StoreMoment(store: now, wall: Self.date + now + history.stoppedMilliseconds(after: .min)))
  }

  private func used(at time: Int64, ttl: Int64 = 7 * day) -> EntryRecord {
    var record = EntryRecord(registeredAtMilliseconds: Self.date, ttlMilliseconds: ttl, hasOwnTTL: false)
    record.lastUse = LastUse(at: StoreMoment(store: time, wall: Self.date + time), windowMilliseconds: Self.hour)
    return record
  }

  @Test("Without gaps, the end of the lease is the end of the entry")
  func plain() throws {
    let earlier = [Span(from: -3 * Self.day, until: -Self.day)]
    #expect(try aging(gaps: earlier, at: 7 * Self.day + Self.hour).nextLease(of: used(at: 0), "k") == nil)
  }

  @Test(
    "The store's clock dates a use from a wall clock that was ahead, also once that time has come",
    arguments: [1, 5] as [Int64])
  func setBack(days: Int64) throws {
    var record = used(at: 0)
    record.lastUse = LastUse(at: StoreMoment(store: 0, wall: Self.date + 3 * Self.day), windowMilliseconds: Self.hour)
    #expect(try aging(at: days * Self.day).idleMilliseconds(of: record) == days * Self.day)
  }

  @Test("A gap stops the clock, and gives back its own length")
  func weekend() throws {
    let aging = try aging(gaps: [Span(from: 5 * Self.day, until: 6 * Self.day)], at: 7 * Self.day + Self.hour)
    #expect(aging.nextLease(of: used(at: 0), "k")?.remainingMilliseconds == 2 * Self.day)
  }

  @Test(
    "After a long gap every entry has about its TTL, and none has more than after a use",
    arguments: [0, 1, 4, 7] as [Int64])
  func holiday(_ idleDays: Int64) throws {
    let aging = try aging(gaps: [Span(from: 7 * Self.day, until: 30 * Self.day)], at: 30 * Self.day)
    let left = try #require(aging.nextLease(of: used(at: (7 - idleDays) * Self.day), "k")).remainingMilliseconds
    #expect((7 * Self.day - 3 * Self.hour...7 * Self.day + Self.hour).contains(left))
  }

  @Test("However many gaps there are, the allowance is at most their length, and at most one TTL")
  func bounds() throws {
    var random = SeededGenerator(seed: 39)
    for _ in 0..<500 {
      var (gaps, time): ([Span], Int64) = ([], 0)
      for _ in 0..<Int.random(in: 1...40, using: &random) {
        let from = time + .random(in: 1...Self.day, using: &random)
        time = from + .random(in: 0...2 * Self.day, using: &random) >> Int64.random(in: 0...8, using: &random)
        gaps.append(Span(from: from, until: time, stoppedMilliseconds: .random(in: 0...Self.hour, using: &random)))
      }
      let unheard = gaps.reduce(0) { $0 + $1.until - $1.from }
      let length = gaps.reduce(unheard) { $0 + $1.stoppedMilliseconds }
      let life = try aging(gaps: gaps, at: time).life(of: used(at: 0), "k", ttlMilliseconds: 7 * Self.day)
      let allowance = time - unheard + life.remainingMilliseconds - 7 * Self.day - Self.hour
      #expect((0...min(length, 7 * Self.day)).contains(allowance))
    }
  }

  @Test("Nothing is due during a gap")
  func openGap() throws {
    let aging = try aging(missingSince: 20 * Self.day, at: 20 * Self.day + 500)
    #expect(aging.nextLease(of: used(at: 0), "k")?.remainingMilliseconds == 500)
  }

  @Test("A longer TTL applies at once, also a rule's; a shorter one and an entry's own do not change")
  func changedTTL() throws {
    let now = 7 * Self.day + Self.hour
    let longer = try aging("c:ttl=21d,jitter=0,rules=long/;ttl=30d|short/;ttl=1d", at: now)
    #expect(longer.nextLease(of: used(at: 0), "k")?.remainingMilliseconds == 14 * Self.day)
    #expect(longer.nextLease(of: used(at: 0), "long/k")?.remainingMilliseconds == 23 * Self.day)
    #expect(longer.ttlMilliseconds(of: used(at: 0), "short/k") == 7 * Self.day)
    #expect(longer.shorterLife(of: used(at: 0), "short/k")?.remainingMilliseconds == -6 * Self.day)
    var own = used(at: 0)
    own.hasOwnTTL = true
    #expect(longer.nextLease(of: own, "k") == nil && longer.shorterLife(of: own, "short/k") == nil)
  }

  @Test("A renewal is dated by its lease, through the stops of the store's clock and whatever the policy is now")
  func renewal() throws {
    let stop = Span(from: 3 * Self.day, until: 3 * Self.day, stoppedMilliseconds: 5 * Self.day)
    let aging = try aging("c:ttl=90d", stops: [stop], at: 4 * Self.day)
    var record = used(at: 0)
    let granted = 7 * Self.day + Self.hour
    aging.date(&record, "k", EntryMarker(generation: 1, grantedMilliseconds: granted), deadline: 2 * Self.day + granted)
    #expect(record.lastUse?.at == StoreMoment(store: 2 * Self.day, wall: Self.date + 2 * Self.day))
    #expect(aging.idleMilliseconds(of: record) == 7 * Self.day)
  }

  @Test("A record without a last use gets the latest one that its lease permits, and the TTL that its lease has")
  func estimates() throws {
    let aging = try aging(at: 10 * Self.day)
    let stored = EntryRecord(registeredAtMilliseconds: Self.date, ttlMilliseconds: Self.day, hasOwnTTL: false)
    var record = stored
    let marker = EntryMarker(generation: 1, grantedMilliseconds: 7 * Self.day + Self.hour)
    aging.date(&record, "k", marker, deadline: 12 * Self.day + Self.hour)
    #expect(record.lastUse?.at.storeMilliseconds == 5 * Self.day && record.ttlMilliseconds == 7 * Self.day)
    record = stored
    aging.date(&record, "k", nil, deadline: nil)
    #expect(record.lastUse?.at.storeMilliseconds == 9 * Self.day - Self.hour)
  }

  @Test("The last use is stored in both forms of a record")
  func recordCoding() throws {
    let record = used(at: -5)
    let marker = EntryMarker(generation: 1, grantedMilliseconds: 9, idleMilliseconds: 3)
    #expect(try EntryRecord(decoding: record.encoded()) == record)
    #expect(try EntryRecord.decode(record.encoded(with: marker)) == (record, marker))
  }

  @Test("A history counts a stop once, whichever sidecars add it, and loses no time when it is full")
  func history() throws {
    var history = HearingHistory()
    history.add(stop: Span(from: 100, until: 200, stoppedMilliseconds: 60_000))
    history.add(stop: Span(from: 150, until: 900, stoppedMilliseconds: 60_010))
    #expect(history.stoppedMilliseconds(after: 0) == 60_000)
    var total: Int64 = 0
    for number in 0..<Int64(2_000) {
      let (from, length) = (number * 1_000, 1 + number % 7)
      history.add(gap: Span(from: from, until: from + length))
      total += length
    }
    let lengths: [Int64] = history.gaps.map { $0.until - $0.from }
    #expect(lengths.count == HearingHistory.maxSpans)
    #expect(lengths.reduce(0, +) == total)
    #expect(try HearingHistory(decoding: history.encoded()) == history)
  }

  @Test("Damaged bytes of a history are refused, or give one that the rule can use")
  func damage() throws {
    var random = SeededGenerator(seed: 7)
    let whole = try aging(gaps: [Span(from: 5, until: Self.day), Span(from: 2 * Self.day, until: 3 * Self.day)], at: 0)
      .history
    var refused = 0
    for _ in 0..<2_000 {
      var bytes = whole.encoded().array
      for _ in 0..<3 { bytes[.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random) }
      guard let history = try? HearingHistory(decoding: Bytes(bytes)) else {
        refused += 1
        continue
      }
      let aging = Aging(try CachePolicy(flag: "c"), HeardTime(history), at: StoreMoment(store: 0, wall: 0))
      #expect(aging.life(of: used(at: 0), "k", ttlMilliseconds: Self.day).keptMilliseconds >= 0)
    }
    #expect((1..<2_000).contains(refused))
  }
}
