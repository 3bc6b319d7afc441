import Primitives

/// An entry's lease as of its last known renewal.
package struct RenewedLease: Hashable, Sendable {
  package var lease: LeaseID
  package var generation: UInt64
  /// The store revision at which the marker got this lease. The higher of two revisions is the newer state.
  package var markerRevision: Int64
  /// Hits up to and including this moment need no renewal, in milliseconds on the caller's monotonic clock.
  package var freshUntilMilliseconds: Int64
  package var windowMilliseconds: Int64
  /// The entry refers to others, so a hit that renews it must read its record.
  package var hasRefs = false
  /// The entry's size is unknown, so a hit that includes a size must read its record.
  package var lacksSize = false
  /// The TTL was given with the registration.
  package var hasOwnTTL = false
  /// A hit was written behind, so `windowMilliseconds` is only the rest of the window. The next renewal must read the record.
  package var isWrittenBehind: Bool = false
  /// The hook that has reported the last use.
  package var reporter = Reporter.http
  // These small members share eight bytes.
  package var size = CompactSize()
  /// The whole time that the renewal has granted.
  package var grantedMilliseconds: Int64

  /// `issuedAtMilliseconds` is a moment before the renewal was sent to the store, so that the lease's end is never
  /// overestimated.
  package init(
    lease: LeaseID, generation: UInt64, markerRevision: Int64, issuedAtMilliseconds: Int64, windowMilliseconds: Int64,
    grantedMilliseconds: Int64 = 0
  ) {
    self.lease = lease
    self.generation = generation
    self.markerRevision = markerRevision
    freshUntilMilliseconds = issuedAtMilliseconds + windowMilliseconds
    self.windowMilliseconds = windowMilliseconds
    self.grantedMilliseconds = grantedMilliseconds
  }

  /// When the entry expires, on the caller's monotonic clock.
  package var deadlineMilliseconds: Int64 { freshUntilMilliseconds + grantedMilliseconds - windowMilliseconds }

  /// Whether a hit at this moment needs no renewal.
  package func covers(hitAtMilliseconds: Int64) -> Bool { hitAtMilliseconds <= freshUntilMilliseconds }
}

/// Decides which hits of one cache (or one shard of it) write anything.
///
/// Uses two generations of a table, swapped every `memoryMilliseconds`. A renewal is remembered for at least that long.
/// Keys without hits are forgotten after at most twice that, in one step and without a scan. A forgotten key costs one
/// more read at its next hit, never a wrong answer.
package struct HitCoalescer: Sendable {
  /// Each renewal under way has a number of its own. A new one gets a number that is free again, or else the next one.
  package enum Decision: Hashable, Sendable {
    /// Within the window of a committed renewal: accepted without a write.
    case coalesced
    /// This key is already being renewed. Wait for the result.
    case join(number: Int)
    /// The caller must renew the lease, or look the entry up if it is nil, and then call `finish`.
    case renew(RenewedLease?, number: Int)
  }

  private static let renewalsPerTurnover: Int64 = 4
  private static let minCoverMilliseconds: Int64 = 1_000
  private static let longestWritePause: Duration = .seconds(60)
  private static let maxDoubtedSizes: Int = 4_096

  /// When the entries that a limit on space has taken last were used.
  private var victimsUseMilliseconds: Int64?
  /// Renewals from before this time cover no further hits.
  private var coversEndMilliseconds = Int64.min
  private var memoryMilliseconds: Int64
  private var current = RenewalTable()
  private var previous = RenewalTable()
  private var currentSinceMilliseconds: Int64
  /// When a renewal, a loss or a coalesced hit was last noted; nil while the tables are empty.
  private var writtenAtMilliseconds: Int64?
  private var inFlight = OpenRenewals()
  private var doubtedSizes: Set<KeyMark> = []

  /// `memoryMilliseconds` must be at least the longest window of any entry in this cache.
  package init(memoryMilliseconds: Int64, now: Int64) {
    self.memoryMilliseconds = max(1, memoryMilliseconds)
    currentSinceMilliseconds = now
  }

  /// Forgets all renewals, so that every key is looked up at its next hit. Renewals in progress are kept.
  package mutating func forgetAll(memoryMilliseconds: Int64) {
    self.memoryMilliseconds = max(1, memoryMilliseconds)
    current = RenewalTable()
    previous = RenewalTable()
    writtenAtMilliseconds = nil
  }

  private func knowledge(of key: KeyMark) -> RenewalKnowledge? { current[key] ?? previous[key] }

  package var knownCount: Int { current.count + previous.count }
  package var inFlightCount: Int { inFlight.count }

  /// Begins to load what is known of this key. A loop calls it some keys ahead.
  package func prefetch(_ key: KeyMark) {
    current.prefetch(key)
    previous.prefetch(key)
  }

  /// Records one hit at `now`. `.renew` marks the key as being renewed until `finish`.
  /// A hit whose size may correct the known one is looked up.
  package mutating func hit(_ key: KeyMark, sizeBytes: Int64? = nil, at now: Int64) -> Decision {
    rotateIfDue(at: now)
    var known: RenewedLease?
    if case .renewed(let lease) = current.hit(key, at: now) ?? previous.hit(key, at: now),
      !mayCorrect(lease, of: key, sizeBytes: sizeBytes)
    {
      if isCovered(by: lease, at: now) {
        noteWrite(at: now)
        return .coalesced
      }
      known = lease
    }
    if let number = inFlight.number(of: key) { return .join(number: number) }
    return .renew(known, number: inFlight.open(key))
  }

  private func mayCorrect(_ lease: RenewedLease, of key: KeyMark, sizeBytes: Int64?) -> Bool {
    guard let sizeBytes else { return false }
    return lease.lacksSize || CompactSize(sizeBytes).bytes > lease.size.bytes || doubtedSizes.contains(key)
  }

  /// An upload without a size has replaced the blob. So the next download gives the size, even a smaller one.
  package mutating func doubtSize(of key: KeyMark) {
    if doubtedSizes.count >= Self.maxDoubtedSizes { doubtedSizes.removeAll() }
    doubtedSizes.insert(key)
  }

  /// Returns whether the size was in doubt.
  package mutating func endDoubt(ofSizeOf key: KeyMark) -> Bool {
    !doubtedSizes.isEmpty && doubtedSizes.remove(key) != nil
  }

  /// A full cache may replace its entries within a window. Coalesced hits are written late or never, and do not reach the evictor from
  /// every sidecar, so the entries in use may look like the oldest. From now on, a renewal covers hits for only a part of the
  /// victims' age.
  package mutating func noteVictims(usedAt time: Int64) { victimsUseMilliseconds = time }

  /// The next hit on each key renews it. The times of earlier hits stay known.
  package mutating func endCovers(at now: Int64) { coversEndMilliseconds = now }

  private func isCovered(by lease: RenewedLease, at now: Int64) -> Bool {
    let renewedAt = lease.freshUntilMilliseconds - lease.windowMilliseconds
    guard lease.covers(hitAtMilliseconds: now), renewedAt >= coversEndMilliseconds else { return false }
    return coverMilliseconds(at: now).map { now - renewedAt <= $0 } ?? true
  }

  /// Nil until a limit has evicted.
  private func coverMilliseconds(at now: Int64) -> Int64? {
    victimsUseMilliseconds.map { max(Self.minCoverMilliseconds, (now - $0) / Self.renewalsPerTurnover) }
  }

  /// How long a busy entry rests between two writes. See `UnwrittenHits`.
  package func writePause(windowMilliseconds: Int64, at now: Int64) -> Duration {
    min(Self.longestWritePause, .milliseconds(min(windowMilliseconds, coverMilliseconds(at: now) ?? .max)))
  }

  /// A hit on this lease was written behind. The cover ends when it would have, because only a hit that is answered after its
  /// renewal is counted, and renews the entry's twin and its narinfo.
  package mutating func noteWrittenHit(_ key: KeyMark, on lease: LeaseID, issuedAt time: Int64) {
    guard case .renewed(var known) = knowledge(of: key), known.lease == lease else { return }
    guard time > known.freshUntilMilliseconds - known.windowMilliseconds else { return }
    known.freshUntilMilliseconds = max(known.freshUntilMilliseconds, time)
    known.windowMilliseconds = known.freshUntilMilliseconds - time
    known.isWrittenBehind = true
    // The store takes a renewal in the second after a registration for that registration, so the memory keeps a hit.
    func note(in table: inout RenewalTable) {
      table.set(.renewed(known), for: key)
      _ = table.hit(key, at: time + 1)
    }
    if current[key] != nil { note(in: &current) } else { note(in: &previous) }
  }

  /// Call this when the renewal requested by `hit` has ended, successfully or not. Returns its number.
  @discardableResult
  package mutating func finish(_ key: KeyMark) -> Int? { inFlight.close(key) }

  /// A renewal or registration of this key is committed.
  package mutating func remember(_ key: KeyMark, _ lease: RenewedLease, at now: Int64) {
    rotateIfDue(at: now)
    noteWrite(at: now)
    // A newer renewal or deletion may already be known. It is kept.
    if let known = knowledge(of: key), known.isNewer(than: lease) {
      current.set(known, for: key)
    } else {
      current.set(.renewed(lease), for: key)
    }
  }

  /// The entry's marker was deleted at `revision`, so the next hit looks it up.
  package mutating func forget(_ key: KeyMark, revision: Int64, at now: Int64) {
    rotateIfDue(at: now)
    if let known = knowledge(of: key), known.revision > revision { return }
    current.set(.lost(revision: revision), for: key)
    noteWrite(at: now)
  }

  /// The entry was deleted at `revision`, some time after its lease had ended. Most such keys are not known any more.
  /// That the lease has ended stays known: the answer to an earlier renewal may still be under way.
  package mutating func drop(_ key: KeyMark, revision: Int64, at now: Int64) {
    // Without hits, nothing else does this soon.
    rotateIfDue(at: now)
    if let known = current[key], known.isRenewal(upTo: revision) { current.remove(key) }
    if let known = previous[key], known.isRenewal(upTo: revision) { previous.remove(key) }
  }

  /// Whether a use of this key is coalesced, provided its marker is still at `markerRevision`.
  package mutating func isFresh(_ key: KeyMark, markerRevision: Int64, at now: Int64) -> Bool {
    guard case .renewed(let known) = current.hit(key, at: now) ?? previous.hit(key, at: now) else { return false }
    noteWrite(at: now)
    return known.markerRevision == markerRevision && isCovered(by: known, at: now)
  }

  /// The renewal that covers a hit on this key now. Asking is not a hit.
  package func cover(of key: KeyMark, at now: Int64) -> RenewedLease? {
    guard case .renewed(let lease) = knowledge(of: key), lease.covers(hitAtMilliseconds: now) else { return nil }
    return lease
  }

  /// The time of the last coalesced hit, for as long as its renewal is remembered.
  package func lastHit(_ key: KeyMark) -> Int64? { current.lastHit(key) ?? previous.lastHit(key) }

  package func hits(at now: Int64) -> [CoalescedHits.Hit] { current.hits(at: now) + previous.hits(at: now) }

  /// Forgets old renewals. Each hit does so, too.
  package mutating func forgetOld(at now: Int64) { rotateIfDue(at: now) }

  /// From then on, `forgetOld` leaves nothing unless more is noted. Nil if nothing is known.
  package var emptyAtMilliseconds: Int64? { writtenAtMilliseconds.map { $0 + memoryMilliseconds + 1 } }

  private mutating func noteWrite(at now: Int64) { writtenAtMilliseconds = max(writtenAtMilliseconds ?? now, now) }

  private mutating func rotateIfDue(at now: Int64) {
    if let emptyAtMilliseconds, now >= emptyAtMilliseconds { forgetAll(memoryMilliseconds: memoryMilliseconds) }
    let age = now - currentSinceMilliseconds
    guard age > memoryMilliseconds else { return }
    previous = age > 2 * memoryMilliseconds ? RenewalTable() : current
    current = RenewalTable()
    currentSinceMilliseconds = now
  }
}

extension CachePolicy {
  private static let minMemoryMilliseconds: Int64 = 10_000

  /// How long a renewal is remembered: for the window, but for at least 10 s even if every hit renews, because a known
  /// lease saves looking the entry up.
  package var memoryMilliseconds: Int64 { max(windowMilliseconds, Self.minMemoryMilliseconds) }
}
