import Primitives
import SpaceRule

/// The rule by which the entries of one cache age, applied at one moment.
///
/// An entry ages while its cache is heard. It is due when it has been unused for its TTL, window and jitter of heard time,
/// plus an allowance for the gaps since its last use. It may have been used in any of them, so each gap gives back as much
/// time as it lasted, but never more than a use at its end would have given, and all of them together at most one TTL.
///
/// A lease knows nothing of gaps or of a TTL that was raised. It only says when to apply this rule at the earliest.
package struct Aging: Sendable {
  /// During a gap, an entry without any time left is looked at again after at most this part of the TTL. The allowance
  /// leaves room for that.
  static let lookShare: Int64 = 64
  private static let minLeaseMilliseconds: Int64 = 100
  /// A lease begins up to this long after the use that is written with it.
  private static let commitMilliseconds: Int64 = 1_000
  /// The sidecars' readings of the store's clock differ by less. A use that lies further ahead is of another store's clock.
  private static let clockSpreadMilliseconds: Int64 = 60_000

  package var policy: CachePolicy
  package let now: StoreMoment
  package let history: HearingHistory
  /// The beginning of a gap that has not ended yet. Nothing is due during a gap.
  package let missingSinceMilliseconds: Int64?
  /// The gaps, as if an open one ended now.
  private let gaps: [HearingHistory.Span]

  package init(_ policy: CachePolicy, _ heard: HeardTime, at now: StoreMoment) {
    self.policy = policy
    self.now = now
    history = heard.history
    missingSinceMilliseconds = heard.missingSinceMilliseconds
    var all = heard.history
    if let since = heard.missingSinceMilliseconds { all.add(gap: .init(from: since, until: now.storeMilliseconds)) }
    gaps = all.gaps
  }

  /// The rule without the gap that is open. Its deadlines stay where they are until another gap has ended.
  package var withoutOpenGap: Aging { Aging(policy, HeardTime(history), at: now) }

  // MARK: The last use

  /// Brings the record's last use and TTL up to date.
  ///
  /// A renewal does not write a record that is on a lease, but the lease says when it was renewed. Records of format
  /// version 2 have no last use. For those, the result is the latest time that their leases permit.
  /// - Parameter deadline: that of the marker's lease, by the store's clock.
  package func date(_ record: inout EntryRecord, _ key: Bytes, _ marker: EntryMarker?, deadline: Int64?) {
    var stored = record.lastUse
    if stored?.at.storeMilliseconds ?? 0 > now.storeMilliseconds + Self.clockSpreadMilliseconds, marker == nil {
      stored = nil
    }
    if stored == nil, let marker, marker.isPlain { estimateTTL(of: &record, key, granted: marker.grantedMilliseconds) }
    guard let marker, let deadline, !marker.isHold || marker.idleMilliseconds != 0 else {
      record.lastUse =
        stored ?? estimatedUse(record, key, hold: deadline.map { $0 - (marker?.grantedMilliseconds ?? 0) })
      return
    }
    let time = deadline - marker.grantedMilliseconds - marker.idleMilliseconds
    if var use = stored, !marker.isPlain || abs(time - use.at.storeMilliseconds) < Self.commitMilliseconds {
      use.at.storeMilliseconds = time
      record.lastUse = use
    } else {
      let wall = marker.isPlain ? max(wall(at: time), record.registeredAtMilliseconds) : wall(at: time)
      record.lastUse = LastUse(
        at: StoreMoment(store: time, wall: wall),
        windowMilliseconds: stored?.windowMilliseconds ?? min(policy.windowMilliseconds, record.ttlMilliseconds / 2))
    }
  }

  /// Dates the entry's record. Its `leaseDeadlineMilliseconds` must be set if it has a lease.
  package func date(_ stored: inout StoredEntry) {
    guard var record = stored.record.take() else { return }
    date(&record, stored.entry.key, stored.marker ?? stored.ownMarker, deadline: stored.leaseDeadlineMilliseconds)
    stored.record = record
  }

  private func wall(at time: Int64) -> Int64 {
    now.wallMilliseconds - (now.storeMilliseconds - time) - history.stoppedMilliseconds(after: time)
  }

  /// Format version 2 has the TTL of the registration in the record, and that of the last hit only in the lease's length.
  private func estimateTTL(of record: inout EntryRecord, _ key: Bytes, granted: Int64) {
    if record.hasOwnTTL { return }
    let present = policy.terms(for: key)
    // Shared leases end up to half a window earlier.
    func fits(_ terms: LeaseTerms) -> Bool {
      abs(granted - terms.grantedMilliseconds) <= terms.windowMilliseconds / 2 + Self.commitMilliseconds
    }
    if fits(present) {
      record.ttlMilliseconds = present.ttlMilliseconds
    } else if !fits(policy.terms(for: key, ttlMilliseconds: record.ttlMilliseconds)) {
      let share = Double(granted) / Double(present.grantedMilliseconds)
      record.ttlMilliseconds = Int64(
        min(share * Double(present.ttlMilliseconds), Double(CachePolicy.maxTTLMilliseconds)))
    }
  }

  /// The use of an entry whose own lease is gone. That lease had ended when the entry was evicted, when its `hold` began,
  /// or now.
  private func estimatedUse(_ record: EntryRecord, _ key: Bytes, hold: Int64?) -> LastUse {
    let ttl = min(record.ttlMilliseconds, policy.terms(for: key, record).ttlMilliseconds)
    let terms = policy.terms(for: key, ttlMilliseconds: ttl)
    let evicted = record.evictedAtMilliseconds == 0 ? 0 : max(0, now.wallMilliseconds - record.evictedAtMilliseconds)
    let time = (hold ?? now.storeMilliseconds - evicted) - terms.grantedMilliseconds
    return LastUse(
      at: StoreMoment(store: time, wall: max(wall(at: time), record.registeredAtMilliseconds)),
      windowMilliseconds: terms.windowMilliseconds)
  }

  /// The real time since the last use of a dated record.
  package func idleMilliseconds(of record: EntryRecord) -> Int64 {
    record.lastUse.map { max(0, now.wallMilliseconds - wallMilliseconds(of: $0)) } ?? 0
  }

  /// The time of a use by the present wall clock. If that clock was set back since, it shows less idle time than the store's
  /// clock, which then dates the use. A shared lease knows its use only to within the window.
  package func wallMilliseconds(of use: LastUse) -> Int64 {
    let leastIdle = max(0, now.storeMilliseconds - use.at.storeMilliseconds - use.windowMilliseconds)
    let wasSetBack = FutureTime.isAhead(use.at.wallMilliseconds, of: now.wallMilliseconds - leastIdle)
    return wasSetBack ? wall(at: use.at.storeMilliseconds) : use.at.wallMilliseconds
  }

  /// For how long reports were missing between two times of the wall clock.
  package func missingMilliseconds(from: Int64, until: Int64) -> Int64 {
    gaps.lazy.map(byWallClock).reduce(0) { $0 + max(0, min($1.until, until) - max($1.from, from)) }
  }

  /// The gaps in milliseconds since 1970, as if an open one ended now.
  package var gapsByWallClock: [HearingHistory.Span] { gaps.map(byWallClock) }

  private func byWallClock(_ gap: HearingHistory.Span) -> HearingHistory.Span {
    HearingHistory.Span(from: wall(at: gap.from - 1) + 1, until: wall(at: gap.until))
  }

  // MARK: The time that is left

  /// What the rule gives an entry.
  package struct Life: Hashable, Sendable {
    package var ttlMilliseconds: Int64
    /// Heard time until the entry is due; 0 or less if it is.
    package var remainingMilliseconds: Int64
    /// How much later it is due because reports were missing.
    package var keptMilliseconds: Int64
  }

  /// The TTL of a dated record. A longer TTL of the policy applies at once, a shorter one from the next hit on.
  package func ttlMilliseconds(of record: EntryRecord, _ key: Bytes) -> Int64 {
    record.hasOwnTTL ? record.ttlMilliseconds : max(record.ttlMilliseconds, policy.ttlMilliseconds(for: key))
  }

  /// The life of a dated record under the policy's TTL; nil unless the entry is live and still has a longer one.
  package func shorterLife(of record: EntryRecord, _ key: Bytes) -> Life? {
    let ttl = policy.ttlMilliseconds(for: key)
    guard record.state == .live, !record.hasOwnTTL, record.ttlMilliseconds > ttl else { return nil }
    return life(of: record, key, ttlMilliseconds: ttl)
  }

  /// The life of a dated record; nil if its lease is right as it is, which is the usual case.
  package func longerLife(of record: EntryRecord, _ key: Bytes) -> Life? {
    let ttl = ttlMilliseconds(of: record, key)
    let hasGaps = gaps.last?.until ?? .min > record.lastUse?.at.storeMilliseconds ?? .max
    // `late` may have been raised since the lease began.
    return hasGaps || ttl > record.ttlMilliseconds || policy.lateMilliseconds > 0
      ? life(of: record, key, ttlMilliseconds: ttl) : nil
  }

  /// The time that a dated record has left, given that of its lease.
  package func remainingMilliseconds(of record: EntryRecord, _ key: Bytes, lease: Int64) -> Int64 {
    max(lease, longerLife(of: record, key)?.remainingMilliseconds ?? 0)
  }

  /// The life of a dated record under this TTL.
  package func life(of record: EntryRecord, _ key: Bytes, ttlMilliseconds ttl: Int64) -> Life {
    let use = record.lastUse ?? LastUse(at: now, windowMilliseconds: 0)
    let terms = policy.terms(for: key, ttlMilliseconds: ttl)
    let window = max(use.windowMilliseconds, terms.windowMilliseconds)
    let usedAt = use.at.storeMilliseconds
    var allowance = GapAllowance(usedAt: usedAt, ttlMilliseconds: ttl, windowMilliseconds: window)
    let firstGap = gaps.lastIndex { $0.until <= usedAt }.map { $0 + 1 } ?? 0
    for gap in gaps[firstGap...] { allowance.add(gap) }
    let kept = allowance.keptMilliseconds
    let end = usedAt + ttl + window + terms.jitterMilliseconds + terms.lateMilliseconds + kept
    return Life(ttlMilliseconds: ttl, remainingMilliseconds: end - now.storeMilliseconds, keptMilliseconds: kept)
  }

  /// The life of a dated record whose lease is over, with the length of its next lease; nil if the entry is due.
  package func nextLease(of record: EntryRecord, _ key: Bytes) -> Life? {
    guard let since = missingSinceMilliseconds else {
      return longerLife(of: record, key).flatMap { $0.remainingMilliseconds > 0 ? $0 : nil }
    }
    var life = life(of: record, key, ttlMilliseconds: ttlMilliseconds(of: record, key))
    let look = min(now.storeMilliseconds - since, life.ttlMilliseconds / Self.lookShare)
    life.remainingMilliseconds = max(life.remainingMilliseconds, look, Self.minLeaseMilliseconds)
    return life
  }
}
