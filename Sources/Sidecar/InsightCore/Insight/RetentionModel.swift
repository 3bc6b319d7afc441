/// What another TTL would change, computed from the ages at which entries were used again.
///
/// An entry that is used again after some age is a hit if its lease was longer than that, whatever the TTL was. Hits
/// and requests for evicted entries therefore give the hits for any TTL, as long as evicted entries were remembered for
/// the difference. Between two uses an entry takes space for the time until the next one, or until its lease ends.
struct RetentionModel {
  /// The TTL, window and jitter of a lease.
  struct Lease {
    var ttlMilliseconds: Int64
    var windowMilliseconds: Int64
    var jitterPercent: Int64

    /// The time that the lease grants, if `share` of the jitter applies.
    func granted(_ share: Double) -> Double {
      let window = min(windowMilliseconds, ttlMilliseconds / 2)
      return Double(ttlMilliseconds) * (1 + Double(jitterPercent) / 100 * share) + Double(window)
    }

    func with(ttlMilliseconds: Int64) -> Lease {
      var lease = self
      lease.ttlMilliseconds = ttlMilliseconds
      return lease
    }
  }

  /// Amounts in a day.
  struct Flow {
    var hits = 0.0
    var entries = 0.0
    var bytes = 0.0
  }

  private static let dayMilliseconds = 86_400_000.0
  private static let agesPerBin = 4
  private static let jitters = 8

  private let lease: Lease
  /// Uses after an idle time, by bin, whether the entry was still there or not.
  private var returns: [(entries: Double, bytes: Double)] = []
  /// Entries that were evicted and not asked for again.
  private var farewells: (entries: Double, bytes: Double) = (0, 0)
  private var coalescedPerDay = 0.0

  init(_ book: AgeBook, lease: Lease) {
    self.lease = lease
    let days = Double(book.observedMilliseconds) / Self.dayMilliseconds
    if days > 0 { coalescedPerDay = Double(book.sum.coalescedHits) / days }
    for bin in 0..<AgeLedger.binCount {
      let ages = Self.ages(in: bin)
      let possible = ages.map { book.earliestUseAt == .max ? 0 : book.earliestUseAt + Int64($0) }
      let hits = book.perDay(.hit, bin, from: possible) ?? (0, 0)
      let remembered = zip(ages, possible).map { age, possible in
        max(possible, book.regretsSince + Int64(max(0, age - lease.granted(0.5))))
      }
      let regrets = book.perDay(.regretted, bin, from: remembered) ?? (0, 0)
      // The last use of these entries was reported, see `AgeEvent.inherited`.
      let ends = book.perDay(.expired, bin, from: ages.map { book.regretsSince + Int64($0) }) ?? (0, 0)
      returns.append((hits.entries + regrets.entries, hits.bytes + regrets.bytes))
      farewells.entries += ends.entries - regrets.entries
      farewells.bytes += ends.bytes - regrets.bytes
    }
  }

  private static func ends(of bin: Int) -> (low: Double, high: Double) {
    let bounds = AgeLedger.bounds
    let low = bin == 0 ? 0 : Double(bounds[bin - 1]) * 1_000
    return (low, bin < bounds.count ? Double(bounds[bin]) * 1_000 : low * 4 / 3)
  }

  /// Ages that stand for all in this bin.
  private static func ages(in bin: Int) -> [Double] {
    let (low, high) = ends(of: bin)
    return (0..<agesPerBin).map { low + (high - low) * (Double($0) + 0.5) / Double(agesPerBin) }
  }

  /// The share of the uses in this bin that are hits, and how long an entry takes space before such a use.
  private static func effect(of lease: Lease, in bin: Int) -> (kept: Double, milliseconds: Double) {
    var (kept, time) = (0.0, 0.0)
    for age in ages(in: bin) {
      for jitter in 0..<jitters {
        let granted = lease.granted((Double(jitter) + 0.5) / Double(jitters))
        if age <= granted { kept += 1 }
        time += min(age, granted)
      }
    }
    let count = Double(agesPerBin * jitters)
    return (kept / count, time / count)
  }

  /// The hits of a day, and the entries and bytes that the cache holds beyond a constant that is the same for any TTL.
  func outcome(ttlMilliseconds: Int64) -> Flow {
    let lease = lease.with(ttlMilliseconds: ttlMilliseconds)
    var flow = Flow(hits: coalescedPerDay)
    for (bin, amount) in returns.enumerated() {
      let effect = Self.effect(of: lease, in: bin)
      flow.hits += amount.entries * effect.kept
      flow.entries += amount.entries * effect.milliseconds / Self.dayMilliseconds
      flow.bytes += amount.bytes * effect.milliseconds / Self.dayMilliseconds
    }
    let whole = lease.granted(0.5) / Self.dayMilliseconds
    flow.entries += farewells.entries * whole
    flow.bytes += farewells.bytes * whole
    return flow
  }
}
