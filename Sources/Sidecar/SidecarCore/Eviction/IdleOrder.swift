import DequeModule
import Primitives

/// The least recently used entries of one cache, kept between the rounds of its limits.
///
/// One walk over the cache makes it, and then many rounds take their victims from its front. It stays right for as long as it
/// lasts, because a use only makes an entry younger, and each victim is checked when its turn comes. The only entries that can
/// appear before its end are those that a listing or an import finds, and `admit` adds these.
package struct IdleOrder: Sendable {
  /// A moment on both of the sidecar's clocks, in milliseconds.
  package struct Moment: Sendable {
    let steady: Int64
    let wall: Int64

    package init(steady: Int64, wall: Int64) {
      self.steady = steady
      self.wall = wall
    }
  }

  /// An entry that may have to go before those that the walk has chosen.
  package struct Arrival: Sendable {
    let key: Bytes
    let sizeBytes: Int64
    /// Since 1970.
    let usedMilliseconds: Int64
  }

  /// What a round needs of an order.
  package struct Need: Sendable {
    package var amount = EntryAmount()
    /// So many entries without a size are enough, whatever they free.
    var mostUnsized: Int64?

    package init() {}

    package func joined(with other: Need) -> Need {
      var both = Need()
      both.amount.entries = max(amount.entries, other.amount.entries)
      both.amount.bytes = max(amount.bytes, other.amount.bytes)
      both.mostUnsized = [mostUnsized, other.mostUnsized].compactMap(\.self).max()
      return both
    }
  }

  /// A walk chooses this part of the cache beyond what is needed. So a victim costs the same share of a walk at any size.
  private static let reserveDivisor: Int64 = 8
  /// The next walk begins when this part of the reserve is left.
  private static let lowDivisor: Int64 = 4
  /// During a walk, this part of the order may be entries that the next sort drops.
  private static let unsortedDivisor = 6
  private static let minReserveEntries: Int64 = 1_024

  /// The rules under which the walk began.
  package let rules: CacheRules
  /// The walk has just ended, so no entry is missing because it was uploaded or used after the walk.
  package var isFresh = true
  /// It has all entries that could go at the time of the walk.
  package private(set) var isWhole = true
  package private(set) var pinned = EntryAmount()
  private(set) var undeletableBytes: Int64 = 0
  /// What the entries of the walk count towards the size limit.
  package private(set) var walkedBytes: Int64 = 0
  /// See `DiskUsage.extraBytes`.
  package private(set) var extraBytes: Int64 = 0
  /// The victims that have stayed. The next walk has to see past them, in case they stay again.
  package private(set) var stayed = EntryAmount()

  private let start: Moment
  private let wanted: EntryAmount
  private let mostUnsized: Int64
  private let highBytes: Int64
  /// The idle times are those at `start`. The entries exceed the size limit by themselves, and are in `sorted` too.
  private var oversized: Deque<IdleEntry> = []
  private var sorted: Deque<IdleEntry> = []
  /// So many at the end of `sorted` wait for `sort`.
  private var unsortedCount = 0
  private var amount = EntryAmount()
  /// Entries with a shorter idle time are missing.
  private var leastIdleMilliseconds: Int64 = 0

  /// Begins an order that has what is needed now, and a reserve for later rounds.
  package init(for need: Need, of totals: CacheTotals, rules: CacheRules, at start: Moment) {
    self.rules = rules
    self.start = start
    highBytes = rules.policy.ownSize?.highBytes ?? .max
    let reserve = Self.reserve(of: totals)
    wanted = EntryAmount(entries: need.amount.entries &+ reserve.entries, bytes: need.amount.bytes &+ reserve.bytes)
    mostUnsized = need.mostUnsized.map { $0 &+ need.amount.entries &+ reserve.entries } ?? .max
  }

  private static func reserve(of totals: CacheTotals) -> EntryAmount {
    EntryAmount(
      entries: max(minReserveEntries, totals.liveEntries / reserveDivisor),
      bytes: totals.hasSizes ? totals.liveBytes / reserveDivisor : 0)
  }

  /// Whether a limit with so much room left is near enough to need an order soon.
  package static func isNear(room: Double, size: Double) -> Bool { room < size / Double(lowDivisor * reserveDivisor) }

  /// Whether the next walk should begin, so that it ends before this order does.
  package func isLow(in totals: CacheTotals) -> Bool {
    let reserve = Self.reserve(of: totals)
    let lacksEntries = amount.entries < reserve.entries / Self.lowDivisor
    let lacksBytes = amount.bytes < reserve.bytes / Self.lowDivisor
    return !isWhole && (lacksEntries || lacksBytes)
  }

  /// Whether it has the right entries for this policy. Entries of another share, or oversized ones, would be missing.
  package func serves(_ policy: CachePolicy) -> Bool {
    policy.share == rules.policy.share && policy.ownSize?.highBytes ?? .max >= highBytes
  }

  /// Whether entries may be missing that have lost their pins.
  package func isOlder(than present: CacheRules) -> Bool {
    present.revision != rules.revision || present.policy != rules.policy
  }

  // MARK: Making it

  /// Takes an entry of the walk. `isKept`: see `KeptBlobs.isPaused`.
  package mutating func add(_ entry: AgedEntry, usage: DiskUsage, isKept: Bool) {
    if entry.record.isMissing { return }
    let length = entry.record.sizeBytes
    let bytes = usage.bytes(of: entry.key, sizeBytes: length, under: rules.policy.ownSize)
    ByteSum.add(bytes, to: &walkedBytes)
    extraBytes &+= bytes &- length
    let idle = IdleEntry(entry, sizeBytes: length)
    if rules.hasPins, rules.isPinned(entry.key) {
      pinned += EntryAmount(entries: 1, bytes: bytes)
    } else if usage.isUndeletable(entry.key, idleMilliseconds: idle.idleMilliseconds) {
      ByteSum.add(bytes, to: &undeletableBytes)
    } else if !isKept {
      add(idle, countedBytes: bytes)
    }
  }

  /// Adds the entries that have arrived since the walk began. Call it at the end of the walk too.
  package mutating func admit(_ arrivals: [Arrival]) {
    for arrival in arrivals where !rules.isPinned(arrival.key) {
      let idle = start.wall - arrival.usedMilliseconds
      add(
        IdleEntry(key: arrival.key, sizeBytes: arrival.sizeBytes, idleMilliseconds: idle),
        countedBytes: arrival.sizeBytes)
    }
    sort()
  }

  private mutating func add(_ entry: IdleEntry, countedBytes: Int64) {
    if countedBytes > highBytes { oversized.append(entry) }
    guard entry.idleMilliseconds >= leastIdleMilliseconds else { return }
    sorted.append(entry)
    unsortedCount += 1
    if unsortedCount > sorted.count / Self.unsortedDivisor + Int(Self.minReserveEntries) { sort() }
  }

  /// Also drops the entries beyond the wanted amount.
  private mutating func sort() {
    guard exchange(&unsortedCount, with: 0) > 0 else { return }
    // The standard sort merges the runs that it finds, so the sorted part costs one pass.
    sorted.sort(by: IdleEntry.isBefore)
    amount = EntryAmount()
    var unsizedCount: Int64 = 0
    for entry in sorted {
      let wantsMore = amount.entries < wanted.entries || amount.bytes < wanted.bytes
      guard wantsMore, unsizedCount < mostUnsized else { break }
      amount += entry.amount
      if entry.sizeBytes == 0 { unsizedCount += 1 }
    }
    guard amount.entries < sorted.count else { return }
    sorted.removeLast(sorted.count - Int(amount.entries))
    isWhole = false
    leastIdleMilliseconds = sorted.last?.idleMilliseconds ?? 0
  }

  // MARK: Using it

  /// If the wall clock has been set, the longer time makes the check of a victim fail rather than pass.
  private func elapsedMilliseconds(at now: Moment) -> Int64 { max(now.steady - start.steady, now.wall - start.wall) }

  /// The entries with the idle times that they have now if nobody has used them, the longest first.
  func entries(at now: Moment) -> some Sequence<IdleEntry> {
    let elapsed = elapsedMilliseconds(at: now)
    return sorted.lazy.map { $0.aged(byMilliseconds: elapsed) }
  }

  func oversizedEntries(at now: Moment) -> some Sequence<IdleEntry> {
    let elapsed = elapsedMilliseconds(at: now)
    return oversized.lazy.map { $0.aged(byMilliseconds: elapsed) }
  }

  /// The first entries, for a caller that checks which of them are still unused.
  package func front(_ count: Int, at now: Moment) -> [SpaceSelection.Victim] {
    entries(at: now).prefix(count).map { SpaceSelection.Victim($0, of: rules.policy.name) }
  }

  /// Entries with a shorter idle time may be missing. Nil if none is.
  func horizonMilliseconds(at now: Moment) -> Int64? {
    isWhole && isFresh ? nil : leastIdleMilliseconds + elapsedMilliseconds(at: now)
  }

  /// Removes these victims. `stayedAmount` is the part of them that was not evicted.
  package mutating func remove(_ victims: [SpaceSelection.Victim], stayedAmount: EntryAmount) {
    stayed += stayedAmount
    let versions = Set(victims.map { IdleEntry.Version(key: $0.key, sizeBytes: $0.lengthBytes) })
    let oversizedCount = victims.count { $0.lengthBytes > highBytes }
    _ = Self.remove(versions, count: oversizedCount, from: &oversized)
    amount = amount - Self.remove(versions, count: victims.count - oversizedCount, from: &sorted)
  }

  /// Victims are at the front, so the search ends early.
  private static func remove(_ versions: Set<IdleEntry.Version>, count: Int, from entries: inout Deque<IdleEntry>)
    -> EntryAmount
  {
    var removed = EntryAmount()
    var passed: [IdleEntry] = []
    func isVictim(_ entry: IdleEntry) -> Bool { versions.contains(entry.version) }
    while let entry = entries.first, removed.entries < count || isVictim(entry) {
      entries.removeFirst()
      if isVictim(entry) { removed += entry.amount } else { passed.append(entry) }
    }
    entries.prepend(contentsOf: passed)
    return removed
  }
}
