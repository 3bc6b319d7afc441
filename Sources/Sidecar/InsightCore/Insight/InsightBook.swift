import Primitives
import SidecarCore

/// What a sidecar learns of one cache from the changes that pass through it: which entries go when, at which ages they
/// are used or go, which were asked for again, and the chronicle of their lives.
///
/// The cost of a change does not depend on the number of entries. Hits within the renewal window change nothing here.
package struct InsightBook: Sendable {
  package internal(set) var deadlines: DeadlineBook
  /// What survives a restart.
  package internal(set) var record: InsightRecord
  /// Ages since the start of the process.
  package private(set) var totals = AgeLedger()
  /// Events since the last save, to tell whether there is anything to save.
  package private(set) var newsCount: UInt64 = 0
  /// Nil if the cache has no chronicle.
  package var pages: ChroniclePages?
  var recalled = RecalledEnds()
  package private(set) var rules: CacheRules
  /// Pins, rules, deadlines or bins have changed since the last count began.
  var isOutdated = false
  /// Tells this sidecar's hits from those of others, in a sample that they share.
  package var sidecarChecksum: UInt32 = 0
  private var coalescedHits: UInt64 = 0

  package init(rules: CacheRules, at now: Moment) {
    self.rules = rules
    deadlines = DeadlineBook(DeadlineScale(rules.policy), at: now.steady)
    record = InsightRecord(at: now.wall)
  }

  package mutating func take(_ rules: CacheRules, at now: Moment) {
    if rules.pins != self.rules.pins || rules.policy.rules != self.rules.policy.rules { isOutdated = true }
    if rules.policy.ttlMilliseconds > self.rules.policy.ttlMilliseconds { isOutdated = true }
    self.rules = rules
    if deadlines.take(DeadlineScale(rules.policy), at: now.steady) { isOutdated = true }
  }

  /// Deadlines have changed without a change of their entries that was noted here.
  package mutating func noteMovedDeadlines() { isOutdated = true }

  /// Whether another count of the cache would show more.
  package func wantsCount(at now: Moment) -> Bool { isOutdated || deadlines.isWorn(at: now.steady) }

  /// What is lost if no further use is reported; nil if only a walk over the cache can tell. Entries that other sidecars
  /// have registered or renewed since the last count are not known here: there must have been none for this time.
  package mutating func quietForecast(at now: Moment, aloneForMilliseconds alone: Int64) -> QuietForecast? {
    advance(to: now)
    guard let countedAt = deadlines.countedAt, now.steady - countedAt <= alone else { return nil }
    guard !deadlines.isRough, !isOutdated else { return nil }
    return deadlines.tally.quietForecast(at: now.steady)
  }

  // MARK: Changes

  package mutating func note(_ uses: [EntryUse], at now: Moment) {
    record.ages.advance(to: now.wall)
    newsCount &+= UInt64(uses.count)
    var changes: [DeadlineChange] = []
    changes.reserveCapacity(uses.count)
    for use in uses {
      var usedAt = now.steady - use.latenessMilliseconds
      switch use.kind {
      case .touch: break
      case .sizing: usedAt -= use.idleMilliseconds ?? 0
      case .hit:
        if let idle = use.idleMilliseconds { noteHit(use, idle, at: now) }
        if use.isNews {
          pages?.append(ChronicleRecord(KeyMark.stableHash(use.key), at: now.wallSeconds, .used(use.reporter)))
        }
      case .registration(let refs, let isAdopted):
        noteRegistration(use, refs, isAdopted: isAdopted, at: now)
        usedAt -= use.idleMilliseconds ?? 0
      }
      addToSample(use, usedAt: now.wall - (now.steady - usedAt))
      guard let after = use.after else { continue }
      changes.append(
        DeadlineChange(
          use.key, from: use.before, to: after, usedAt: usedAt, isPinned: rules.isPinned(use.key),
          use.revision.map { .revision($0) } ?? .renewal))
    }
    deadlines.note(changes, at: now.steady)
  }

  /// Whether the entry has the TTL for which advice is given.
  func isTypical(_ key: Bytes, hasOwnTTL: Bool) -> Bool {
    !hasOwnTTL && rules.policy.rule(for: key)?.ttlMilliseconds == nil
  }

  private mutating func noteHit(_ use: EntryUse, _ idle: Int64, at now: Moment) {
    let size = use.before?.size ?? use.after?.size ?? CompactSize()
    totals.note(.hit, ageMilliseconds: idle, size: size)
    guard isTypical(use.key, hasOwnTTL: use.hasOwnTTL) else { return }
    record.ages.note(.hit, ageMilliseconds: idle, size: size, at: now.wall)
  }

  private mutating func noteRegistration(_ use: EntryUse, _ refs: [Bytes], isAdopted: Bool, at now: Moment) {
    let hash = KeyMark.stableHash(use.key)
    let size = use.after?.size ?? CompactSize()
    pages?.append(
      ChronicleRecord(
        hash, at: now.wallSeconds,
        .registered(
          use.reporter, size, key: refs.isEmpty ? nil : use.key,
          refs: refs.prefix(ChronicleRecord.maxRefs).map { KeyMark.stableHash($0) })))
    guard let old = record.gone.take(hash), !isAdopted else { return }
    let idle = max(0, now.wall - Int64(old.usedAtSeconds) * 1_000)
    let event = old.isSqueezed ? AgeEvent.missed : .regretted
    totals.note(event, ageMilliseconds: idle, size: old.size, weight: record.gone.weight)
    if old.isTypical {
      record.ages.note(event, ageMilliseconds: idle, size: old.size, weight: record.gone.weight, at: now.wall)
    }
  }

  package mutating func note(_ ends: [EntryEnd], at now: Moment) {
    record.ages.advance(to: now.wall)
    newsCount &+= UInt64(ends.count)
    for end in ends.suffix(RecentEvictions.capacity) { record.evictions.append(end.eviction) }
    var changes: [DeadlineChange] = []
    changes.reserveCapacity(ends.count)
    var evicted = EntryAmount()
    for end in ends {
      let eviction = end.eviction
      evicted += EntryAmount(entries: 1, bytes: eviction.sizeBytes)
      let (hash, size) = (KeyMark.stableHash(eviction.key), CompactSize(eviction.sizeBytes))
      changes.append(
        DeadlineChange(
          eviction.key, from: EntryFootprint(deadline: end.deadline, size: size), to: nil, usedAt: 0,
          isPinned: rules.isPinned(eviction.key), end.order))
      appendOnce(
        ChronicleRecord(
          hash, at: UInt32(clamping: eviction.at / 1_000),
          .evicted(
            eviction.reason, generation: eviction.generation, sequence: eviction.sequence, size,
            idleSeconds: UInt64(max(0, eviction.idleMilliseconds) / 1_000)),
          note: ChronicleRecord.Note(eviction.key, cause: end.cause)), end.order)
      noteGone(end, hash, size, at: now)
    }
    for end in ends { addToSample(end) }
    record.days.note(evicted: evicted, at: now.wall)
    deadlines.note(changes, at: now.steady)
  }

  private mutating func appendOnce(_ record: ChronicleRecord, _ order: DeadlineChange.Order) {
    if case .sequence = order, recalled.take(record, in: pages?.epoch) { return }
    pages?.append(record)
  }

  /// Whether the last use was reported since the start of these figures.
  private func isObserved(_ end: EntryEnd) -> Bool {
    let idle = end.eviction.idleMilliseconds
    // Clocks differ a little, and an eviction may wait for its turn.
    return end.eviction.at - idle + idle / 16 >= max(end.registeredAt, record.ages.regretsSince)
  }

  /// An entry that was deleted is not missed, whoever asks for it.
  private mutating func noteGone(_ end: EntryEnd, _ hash: UInt64, _ size: CompactSize, at now: Moment) {
    let eviction = end.eviction
    let isTypical = isTypical(eviction.key, hasOwnTTL: end.hasOwnTTL)
    let event: AgeEvent
    switch eviction.reason {
    case .expired: event = isObserved(end) ? .expired : .inherited
    case .size: event = .squeezed
    case .deleted, .cascade: return
    }
    totals.note(event, ageMilliseconds: eviction.idleMilliseconds, size: size)
    if isTypical { record.ages.note(event, ageMilliseconds: eviction.idleMilliseconds, size: size, at: now.wall) }
    record.gone.insert(
      hash,
      GoneTable.Entry(
        usedAtSeconds: UInt32(clamping: (eviction.at - eviction.idleMilliseconds) / 1_000), size: size,
        isSqueezed: event == .squeezed, isTypical: isTypical))
  }

  package mutating func note(_ revivals: [EntryRevival], at now: Moment) {
    for revival in revivals {
      let hash = KeyMark.stableHash(revival.key)
      _ = record.gone.take(hash)
      record.evictions.cancel(revival.sequence)
      record.days.takeBack(EntryAmount(entries: 1, bytes: revival.after.size.bytes))
      appendOnce(ChronicleRecord(hash, at: now.wallSeconds, .revived(generation: revival.generation)), revival.order)
    }
    let changes = revivals.map { revival in
      DeadlineChange(
        revival.key, from: nil, to: revival.after, usedAt: now.steady - revival.idleMilliseconds,
        isPinned: rules.isPinned(revival.key),
        revival.order)
    }
    deadlines.note(changes, at: now.steady)
  }

  /// Takes changes without a use: leases of pinned and held entries, and entries that were removed while they were live.
  package mutating func note(_ changes: [DeadlineChange], at now: Moment) {
    let judged = changes.map { change in
      var change = change
      change.isPinned = rules.isPinned(change.key)
      return change
    }
    deadlines.note(judged, at: now.steady)
  }

  package mutating func note(_ lookups: Lookups, at now: Moment) {
    record.days.note(lookups, at: now.wall)
    newsCount &+= 1
  }

  /// Takes hits within the window, which may be those that an attached sidecar has answered.
  package mutating func noteCoalesced(_ count: Int64, at now: Moment) {
    record.ages.noteCoalesced(count, at: now.wall)
    record.sample.countHits(count, by: sidecarChecksum, at: now.wall)
    totals.noteCoalesced(count)
    newsCount &+= 1
  }

  /// Lets time pass. `coalescedHits` counts the hits within the window since the start of the process.
  package mutating func advance(to now: Moment, coalescedHits total: UInt64 = 0) {
    record.ages.advance(to: now.wall)
    if total > coalescedHits {
      noteCoalesced(Int64(clamping: total - coalescedHits), at: now)
      coalescedHits = total
    }
    deadlines.note([], at: now.steady)
    if deadlines.countedAt != nil { record.days.note(live: deadlines.tally.total.shown, at: now.wall) }
  }
}
