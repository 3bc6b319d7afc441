import Primitives
import SidecarCore

/// Changes of entries that do not come from a request, for the `InsightBook` of their cache.
extension SidecarContext {
  private var now: Moment { Moment(steady: clock.monotonicMilliseconds(), wall: clock.wallMilliseconds()) }

  /// Notes the journal's numbers that this sidecar has written, so that it does not read them as those of others.
  func reportOwn(_ append: JournalPlanner.Append) {
    guard let chunk = append.chunk, !chunk.items.isEmpty else { return }
    let last = chunk.firstSequence + UInt64(chunk.items.count) - 1
    ownSequences.withLock { $0.insert(chunk.firstSequence...last) }
  }

  /// Evictions that this sidecar has appended to the journal, numbered from `first` on. A revision is nil if the entry
  /// has stayed.
  func reportEnds(_ candidates: [EvictionCandidate], _ revisions: [Int64?], from first: UInt64) {
    var ends: [EntryEnd] = []
    ends.reserveCapacity(candidates.count)
    // Nearly always, all are of one cache.
    var cache = candidates.first?.entry.cache ?? ""
    func report() { if !ends.isEmpty { caches[cache]?.insight.update { $0.note(ends, at: $1) } } }
    for index in candidates.indices {
      guard let revision = revisions[index] else { continue }
      if candidates[index].entry.cache != cache {
        report()
        (cache, ends) = (candidates[index].entry.cache, [])
      }
      ends.append(EntryEnd(candidates[index], sequence: first + UInt64(index), revision: revision))
    }
    report()
  }

  func reportRevivals(_ candidates: [RevivalCandidate], _ placements: [MarkerPlacement], revision: Int64) {
    let now = now.steady
    for (index, candidate) in candidates.enumerated() {
      let placement = placements.isEmpty ? nil : placements[index]
      let lease = RenewedLease(
        candidate, Revival(revision: revision, placement: placement), issuedAtMilliseconds: now)
      let deadline = candidate.rest.map { now + $0.lease.ttlMilliseconds } ?? lease.deadlineMilliseconds
      var revival = EntryRevival(
        key: candidate.entry.key, sequence: candidate.evictionSequence, generation: candidate.after.generation,
        after: EntryStanding(deadline: deadline, size: CompactSize(candidate.after.sizeBytes)),
        order: .revision(revision))
      revival.idleMilliseconds = candidate.rest?.marker.idleMilliseconds ?? 0
      caches[candidate.entry.cache]?.insight.update { $0.note([revival], at: $1) }
    }
  }

  /// Entries whose time was over and that have been given more.
  func reportKept(_ changes: [EntryChange], _ outcomes: [TransitionOutcome]) {
    let (now, wall) = (now.steady, now.wall)
    for (change, outcome) in zip(changes, outcomes) {
      guard let revision = outcome.revision, let record = change.after, let granted = change.grants.first else {
        continue
      }
      let size = CompactSize(record.sizeBytes)
      let kept = DeadlineChange(
        change.entry.key, from: EntryStanding(deadline: nil, size: size),
        to: EntryStanding(deadline: now + granted.ttlMilliseconds, size: size),
        usedAt: now - (record.lastUse.map { wall - $0.at.wallMilliseconds } ?? 0), .revision(revision))
      caches[change.entry.cache]?.insight.update { $0.note([kept], at: $1) }
    }
  }

  /// Items of the journal that another sidecar has written. They do not say everything: the TTL is taken from the
  /// policy, and the size of a revived entry from its eviction.
  func report(_ items: [(sequence: UInt64, item: JournalItem)]) {
    for (sequence, item) in items {
      switch item {
      case .evict(let entry, let generation, let reason, let size, let idle, let registered, let lastUse):
        caches[entry.cache]?.insight.update { book, now in
          let terms = book.rules.policy.terms(for: entry.key)
          let left = terms.grantedMilliseconds - idle
          let unused = reason == .expired || reason == .size ? max(0, idle - terms.windowMilliseconds) : 0
          let eviction = RecentEvictions.Item(
            key: entry.key, sequence: sequence, generation: generation, reason: reason, sizeBytes: size,
            idleMilliseconds: idle, at: min(now.wall, lastUse + unused))
          book.note(
            [
              EntryEnd(
                eviction: eviction, hasOwnTTL: false, registeredAt: registered,
                deadline: reason == .expired || left <= 0 ? nil : now.steady + left, order: .sequence(sequence))
            ], at: now)
        }
      case .cancel(let entry, let of, let generation):
        caches[entry.cache]?.insight.update { book, now in
          let size = book.record.evictions.items.last { $0.sequence == of }?.sizeBytes ?? 0
          let deadline = now.steady + book.rules.policy.terms(for: entry.key).grantedMilliseconds
          let after = EntryStanding(deadline: deadline, size: CompactSize(size))
          book.note(
            [
              EntryRevival(
                key: entry.key, sequence: of, generation: generation, after: after, order: .sequence(sequence))
            ], at: now)
        }
      case .notice: break
      }
    }
  }

  /// A live entry that was removed at once, because its blob was known to be gone.
  func reportRemoved(_ change: EntryChange, deadline: Int64?, revision: Int64) {
    guard change.after == nil, let record = change.before, record.state == .live else { return }
    let removed = DeadlineChange(
      change.entry.key, from: EntryStanding(deadline: deadline, size: CompactSize(record.sizeBytes)), to: nil,
      usedAt: 0, .revision(revision))
    caches[change.entry.cache]?.insight.update { $0.note([removed], at: $1) }
  }
}

extension EntryEnd {
  fileprivate init(_ candidate: EvictionCandidate, sequence: UInt64, revision: Int64) {
    self.init(
      eviction: RecentEvictions.Item(
        key: candidate.entry.key, sequence: sequence, generation: candidate.record.generation,
        reason: candidate.reason, sizeBytes: candidate.record.sizeBytes, idleMilliseconds: candidate.idleMilliseconds,
        at: candidate.decidedAtMilliseconds),
      hasOwnTTL: candidate.record.hasOwnTTL, registeredAt: candidate.record.registeredAtMilliseconds,
      deadline: candidate.deadlineMilliseconds, order: .revision(revision))
  }
}
