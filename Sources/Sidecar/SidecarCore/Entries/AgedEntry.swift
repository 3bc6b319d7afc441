import Primitives

/// A LIVE entry and the time that it has left if nobody uses it.
package struct AgedEntry: Hashable, Sendable {
  package var key: Bytes
  /// Dated: see `Aging.date`.
  package var record: EntryRecord
  /// The real time since its last known use.
  package var idleMilliseconds: Int64
  /// 0 once its lease has ended, until its eviction is decided.
  package var remainingMilliseconds: Int64
  /// The lease has ended, and only references from other entries keep the entry.
  package var isHeld: Bool

  package init(
    key: Bytes, record: EntryRecord, remainingMilliseconds: Int64, idleMilliseconds: Int64 = 0, isHeld: Bool = false
  ) {
    self.idleMilliseconds = idleMilliseconds
    self.key = key
    self.record = record
    self.remainingMilliseconds = remainingMilliseconds
    self.isHeld = isHeld
  }
}

/// Predicts which entries expire within a given time if nothing is used. References and pins are considered; size marks
/// are not (see `SpaceSelection`).
package struct DryRun: Sendable {
  package struct Victim: Hashable, Sendable {
    package var key: Bytes
    package var sizeBytes: Int64
    package var remainingMilliseconds: Int64
    package var reason: EvictionReason
    /// Its eviction is decided already, and waits for subscribers.
    package var isEvicting = false

    package init(key: Bytes, sizeBytes: Int64, remainingMilliseconds: Int64, reason: EvictionReason) {
      self.key = key
      self.sizeBytes = sizeBytes
      self.remainingMilliseconds = remainingMilliseconds
      self.reason = reason
    }
  }

  private struct Candidate {
    var victim: Victim
    var refs: [Bytes]
  }

  private let withinMilliseconds: Int64
  private let rules: CacheRules
  private var candidates: [Bytes: Candidate] = [:]
  /// Keys that a remaining entry refers to.
  private var kept: Set<Bytes> = []
  private var evicting: [Victim] = []
  package private(set) var liveBytes: Int64 = 0
  package private(set) var liveEntries = 0

  package init(withinMilliseconds: Int64, rules: CacheRules) {
    self.withinMilliseconds = withinMilliseconds
    self.rules = rules
  }

  package mutating func add(_ entry: AgedEntry) {
    ByteSum.add(entry.record.sizeBytes, to: &liveBytes)
    liveEntries += 1
    let goes = (entry.isHeld || entry.remainingMilliseconds <= withinMilliseconds) && !rules.isPinned(entry.key)
    guard goes else {
      kept.formUnion(entry.record.refs)
      return
    }
    candidates[entry.key] = Candidate(
      victim: Victim(
        key: entry.key, sizeBytes: entry.record.sizeBytes, remainingMilliseconds: entry.remainingMilliseconds,
        reason: .expired),
      refs: entry.record.refs)
  }

  package mutating func add(evicting key: Bytes, _ record: EntryRecord) {
    guard case .evicting(_, let reason) = record.state else { return }
    var victim = Victim(key: key, sizeBytes: record.sizeBytes, remainingMilliseconds: 0, reason: reason)
    victim.isEvicting = true
    evicting.append(victim)
  }

  /// The victims: those that are being evicted, and then the others by deadline.
  package consuming func victims() -> [Victim] {
    var open = Array(kept)
    while let key = open.popLast() {
      if let saved = candidates.removeValue(forKey: key) { open += saved.refs }
    }
    return evicting
      + candidates.values.map(\.victim).sorted {
        ($0.remainingMilliseconds, $0.key) < ($1.remainingMilliseconds, $1.key)
      }
  }
}

/// Deadlines as a histogram over the TTL.
package struct Horizon: Hashable, Sendable {
  package struct Bin: Hashable, Sendable {
    package var entries: Int64 = 0
    package var bytes: Int64 = 0

    mutating func add(_ entry: AgedEntry) {
      entries += 1
      ByteSum.add(entry.record.sizeBytes, to: &bytes)
    }
  }

  package let binMilliseconds: Int64
  package private(set) var bins: [Bin]
  /// Deadlines after the last bin: entries with a TTL of their own.
  package private(set) var beyond = Bin()
  package private(set) var pinned = Bin()

  /// `bins` bins cover the time from now to the end of the longest lease that the policy grants.
  package init(policy: CachePolicy, bins count: Int) {
    let longest =
      policy.longestLeaseMilliseconds(ttlMilliseconds: policy.ttlMilliseconds)
    binMilliseconds = max(1, (longest + Int64(count) - 1) / Int64(count))
    bins = Array(repeating: Bin(), count: count)
  }

  package mutating func add(_ entry: AgedEntry, isPinned: Bool) {
    let index = Int(max(0, entry.remainingMilliseconds) / binMilliseconds)
    if isPinned {
      pinned.add(entry)
    } else if index < bins.count {
      bins[index].add(entry)
    } else {
      beyond.add(entry)
    }
  }
}
