import Primitives

/// Counts of the whole cache.
extension InsightBook {
  /// See `DeadlineBook`.
  package mutating func beginCount(at now: Moment) {
    isOutdated = false
    deadlines.beginCount(at: now.steady)
  }

  package mutating func placeCount(revision: Int64, sequence: UInt64) {
    deadlines.placeCount(revision: revision, sequence: sequence)
  }

  package mutating func expectCount(through key: Bytes) { deadlines.expectCount(through: key) }

  package mutating func count(_ entries: [DeadlineBook.Counted], at now: Moment) {
    deadlines.count(entries, at: now.steady)
  }

  package mutating func finishCount() { deadlines.finishCount() }
  package mutating func abandonCount() { deadlines.abandonCount() }
}

/// What the files of an earlier run tell. Must be read before the first change.
extension InsightBook {
  package mutating func restore(_ record: InsightRecord, at now: Moment) {
    self.record = record
    self.record.ages.advance(to: now.wall, isRunning: false)
    forgetOldUses(at: now)
  }

  /// Takes over the evicted entries of a block that was written after the record was saved. Blocks come in their order.
  package mutating func recall(_ block: ChronicleBlock, at now: Moment) {
    let oldest = Int64(now.wallSeconds) - rules.policy.chronicleMilliseconds / 1_000
    block.forEach { record in
      recalled.add(record, in: block.epoch)
      switch record.event {
      case .registered, .revived: _ = self.record.gone.take(record.hash)
      case .evicted(let reason, _, _, let size, let idle) where reason == .expired || reason == .size:
        guard Int64(record.atSeconds) >= oldest else { return }
        self.record.gone.insert(
          record.hash,
          GoneTable.Entry(
            usedAtSeconds: UInt32(clamping: Int64(record.atSeconds) - Int64(clamping: idle)), size: size,
            isSqueezed: reason == .size))
      case .used, .evicted, .acknowledged: break
      }
    }
  }

  /// Forgets old uses, and evicted entries that are older than the policy's memory. Call this from time to time.
  package mutating func forgetOld(at now: Moment) {
    forgetOldUses(at: now)
    // An entry is remembered from its eviction on, which is at least its TTL after the last use.
    let kept = rules.policy.chronicleMilliseconds + rules.policy.ttlMilliseconds
    self.record.gone.forget(usedBeforeSeconds: UInt32(clamping: (now.wall - kept) / 1_000))
  }
}
