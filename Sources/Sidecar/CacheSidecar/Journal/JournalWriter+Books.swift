import InsightCore
import Primitives
import SidecarCore

/// Enters what the journal says into the totals, the metrics and the caches' `InsightBook`s.
extension JournalWriter {
  /// Evictions that this sidecar has appended to the journal, numbered from `first` on. A revision is nil if the entry
  /// has stayed.
  func noteEvicted(_ candidates: [EvictionCandidate], _ revisions: [Int64?], from first: UInt64) {
    context.caches.totals.withLock { $0.noteEvicted(candidates, revisions) }
    context.metrics.countEvictions(candidates, revisions)
    lag.note(candidates, from: first)
    var ends: [EntryEnd] = []
    ends.reserveCapacity(candidates.count)
    // Nearly always, all are of one cache.
    var cache = candidates.first?.entry.cache ?? ""
    func report() { if !ends.isEmpty { context.caches[cache]?.insight.update { $0.note(ends, at: $1) } } }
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

  func noteRevived(_ candidates: [RevivalCandidate], _ placements: [MarkerPlacement], revision: Int64) {
    let now = context.clock.monotonicMilliseconds()
    for (index, candidate) in candidates.enumerated() {
      context.caches.note(candidate.entry, before: candidate.before, after: candidate.after, revision: revision)
      let placement = placements.isEmpty ? nil : placements[index]
      let lease = RenewedLease(
        candidate, Revival(revision: revision, placement: placement), issuedAtMilliseconds: now)
      let deadline = candidate.rest.map { now + $0.lease.ttlMilliseconds } ?? lease.deadlineMilliseconds
      var revival = EntryRevival(
        key: candidate.entry.key, sequence: candidate.evictionSequence, generation: candidate.after.generation,
        after: EntryFootprint(deadline: deadline, size: CompactSize(candidate.after.sizeBytes)),
        order: .revision(revision))
      revival.idleMilliseconds = candidate.rest?.marker.idleMilliseconds ?? 0
      context.caches[candidate.entry.cache]?.insight.update { $0.note([revival], at: $1) }
    }
  }

  /// Items of the journal that another sidecar has written. They do not say everything: the TTL is taken from the
  /// policy, and the size of a revived entry from its eviction.
  func noteOthers(_ items: [(sequence: UInt64, item: JournalItem)]) {
    noteVictims(among: items.map(\.item))
    for (sequence, item) in items {
      switch item {
      case .evict(let entry, let generation, let reason, let size, let idle, let registered, let lastUse):
        context.caches[entry.cache]?.insight.update { book, now in
          let terms = book.rules.policy.terms(for: entry.key)
          let left = terms.grantedMilliseconds - idle
          let unused = reason == .expired || reason == .size ? max(0, idle - terms.windowMilliseconds) : 0
          let eviction = RecentEvictions.Item(
            key: entry.key, sequence: sequence, generation: generation, reason: reason, sizeBytes: size,
            idleMilliseconds: idle, at: min(now.wall, max(lastUse, 0 &- lastUse) + unused))
          let cause: EvictionCause? =
            switch reason {
            case .deleted: lastUse < 0 ? .program(nil) : .caller(nil)
            case .size: EvictionCause(nil, of: book.rules.policy)
            case .expired, .cascade: nil
            }
          book.note(
            [
              EntryEnd(
                eviction: eviction, hasOwnTTL: false, registeredAt: registered,
                deadline: reason == .expired || left <= 0 ? nil : now.steady + left, order: .sequence(sequence),
                cause: cause)
            ], at: now)
        }
      case .cancel(let entry, let of, let generation):
        context.caches[entry.cache]?.insight.update { book, now in
          let size = book.record.evictions.items.last { $0.sequence == of }?.sizeBytes ?? 0
          let deadline = now.steady + book.rules.policy.terms(for: entry.key).grantedMilliseconds
          let after = EntryFootprint(deadline: deadline, size: CompactSize(size))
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

  private func noteVictims(among items: [JournalItem]) {
    var longestIdle: [String: Int64] = [:]
    for case .evict(let entry, _, .size, _, let idle, _, _) in items {
      longestIdle[entry.cache] = max(min(idle, CachePolicy.maxTTLMilliseconds), longestIdle[entry.cache] ?? 0)
    }
    let now = context.clock.monotonicMilliseconds()
    for (cache, idle) in longestIdle { context.caches[cache]?.noteVictims(usedAt: now - idle) }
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
      deadline: candidate.deadlineMilliseconds, order: .revision(revision), cause: candidate.cause)
  }
}
