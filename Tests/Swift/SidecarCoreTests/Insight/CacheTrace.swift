import InsightCore
import Primitives
import SidecarCore

/// A generated history of a build cache: projects begin and end, build on workdays only, and use few of their keys often
/// and many seldom. Some projects build only every week or two.
struct CacheTrace {
  struct Request {
    var at: Int64
    var key: Int
  }

  static let day: Int64 = 86_400_000
  let days: Int64
  private(set) var requests: [Request] = []
  private(set) var sizes: [Int64] = []

  init(seed: UInt64, days: Int64 = 120, projects: Int = 120) {
    self.days = days
    var generator = SeededGenerator(seed: seed)
    func random(_ range: Range<Double>) -> Double { Double.random(in: range, using: &generator) }
    for _ in 0..<projects {
      let first = sizes.count
      let keyCount = Int(random(100..<400))
      for _ in 0..<keyCount { sizes.append(Int64(1 << Int(random(10..<24)))) }
      let start = random(-60..<Double(days))
      let end = start + random(15..<90)
      let isRare = random(0..<1) < 0.3
      var next = start
      while next < min(end, Double(days)) {
        if next >= 0, Int(next) % 7 < 5 {
          let at = Int64((next.rounded(.down) + random(0.33..<0.75)) * Double(Self.day))
          for number in 0..<Int(random(10..<60)) {
            // The logarithm of the rank is uniform, as Zipf's law has it.
            let rank = random(0..<1) < 0.1 ? Int(random(0..<Double(keyCount))) : Self.power(keyCount, random(0..<1)) - 1
            requests.append(Request(at: at + Int64(number) * 2_000, key: first + rank))
          }
        }
        next += isRare ? random(7..<13) : random(0.3..<1.2)
      }
    }
    requests.sort { ($0.at, $0.key) < ($1.at, $1.key) }
  }

  /// `base` to the power of `exponent`, between 1 and `base`, by halving: there is no `pow` without a C library.
  private static func power(_ base: Int, _ exponent: Double) -> Int {
    var (result, factor, rest) = (1.0, Double(base).squareRoot(), exponent * 2)
    for _ in 0..<20 {
      if rest >= 1 {
        result *= factor
        rest -= 1
      }
      factor = factor.squareRoot()
      rest *= 2
    }
    return min(base, max(1, Int(result)))
  }
}

/// A cache under one policy that lives through a trace, entry by entry. This is what the advice predicts.
struct CacheReplay {
  private struct Entry {
    var renewedAt: Int64
    var expiresAt: Int64
  }

  private static let hour: Int64 = 3_600_000

  private(set) var hits: Int64 = 0
  /// Bytes, summed over the measured time.
  private(set) var byteMilliseconds = 0.0
  /// Is told everything that a sidecar would tell it.
  private(set) var book: InsightBook?
  private let trace: CacheTrace
  private let measuredFrom: Int64
  private let keys: [Bytes]
  private let granted: [Int64]
  private var entries: [Int: Entry] = [:]
  /// The keys that may expire in each hour. A renewed key is in a later hour, too.
  private var due: [Int64: [Int]] = [:]
  private var hour: Int64 = 0
  private var coalesced: UInt64 = 0

  /// Entries at the end.
  var liveCount: Int { entries.count }

  init(_ trace: CacheTrace, _ policy: CachePolicy, measuredFrom: Int64, telling book: InsightBook? = nil) {
    self.trace = trace
    self.measuredFrom = measuredFrom
    self.book = book
    keys = trace.sizes.indices.map { Bytes("\($0)") }
    granted = keys.map { policy.terms(for: $0).grantedMilliseconds }
    for request in trace.requests {
      // An entry that expires later in this hour is still there.
      expire(through: request.at / Self.hour - 1)
      use(request.key, at: request.at, windowMilliseconds: policy.windowMilliseconds)
    }
    let end = trace.days * CacheTrace.day
    expire(through: end / Self.hour - 1)
    for (key, entry) in entries { measure(entry.renewedAt, end, trace.sizes[key]) }
  }

  private func footprint(_ key: Int) -> EntryFootprint? {
    entries[key].map { EntryFootprint(deadline: $0.expiresAt, size: CompactSize(trace.sizes[key])) }
  }

  private mutating func use(_ key: Int, at now: Int64, windowMilliseconds: Int64) {
    let (before, known) = (footprint(key), entries[key])
    if let known {
      if now >= measuredFrom { hits += 1 }
      if now - known.renewedAt <= windowMilliseconds {
        coalesced += 1
        return
      }
      measure(known.renewedAt, now, trace.sizes[key])
    }
    entries[key] = Entry(renewedAt: now, expiresAt: now + granted[key])
    due[(now + granted[key]) / Self.hour, default: []].append(key)
    let use = EntryUse(
      key: keys[key], kind: known == nil ? .registration(refs: [], isAdopted: false) : .hit, reporter: .syslog,
      before: before, after: footprint(key), idleMilliseconds: known.map { now - $0.renewedAt },
      revision: known == nil ? 1 : nil)
    book?.note([use], at: Moment(steady: now, wall: now))
  }

  private mutating func expire(through last: Int64) {
    while hour <= last {
      for key in due.removeValue(forKey: hour) ?? [] {
        guard let entry = entries[key], entry.expiresAt / Self.hour == hour else { continue }
        entries[key] = nil
        measure(entry.renewedAt, entry.expiresAt, trace.sizes[key])
        let eviction = RecentEvictions.Item(
          key: keys[key], sequence: 1, generation: 1, reason: .expired, sizeBytes: trace.sizes[key],
          idleMilliseconds: granted[key], at: entry.expiresAt)
        book?.note(
          [EntryEnd(eviction: eviction, hasOwnTTL: false, deadline: entry.expiresAt, order: .revision(1))],
          at: Moment(steady: entry.expiresAt, wall: entry.expiresAt))
      }
      hour += 1
      book?.advance(to: Moment(steady: hour * Self.hour, wall: hour * Self.hour), coalescedHits: coalesced)
    }
  }

  private mutating func measure(_ from: Int64, _ to: Int64, _ size: Int64) {
    byteMilliseconds += Double(max(0, to - max(from, measuredFrom))) * Double(size)
  }
}
