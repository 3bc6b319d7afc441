import Primitives

/// The evictions and revivals that the chronicle has got since the last save of the statistics. After a crash, the sidecar
/// reads them again from the journal, which does not have their causes. They must not be recorded twice.
struct RecalledEnds: Sendable {
  private struct Revival: Hashable {
    let hash: UInt64
    let generation: UInt64
  }

  private var epoch: UInt32?
  private var evictions = SequenceSet()
  private var revivals: Set<Revival> = []

  mutating func add(_ record: ChronicleRecord, in epoch: UInt32) {
    if epoch != self.epoch { self = RecalledEnds() }
    self.epoch = epoch
    switch record.event {
    case .evicted(_, _, let sequence, _, _): evictions.insert(sequence)
    case .revived(let generation): revivals.insert(Revival(hash: record.hash, generation: generation))
    case .registered, .used, .acknowledged: break
    }
  }

  /// Returns whether the chronicle has this record already.
  mutating func take(_ record: ChronicleRecord, in epoch: UInt32?) -> Bool {
    guard epoch == self.epoch else { return false }
    switch record.event {
    case .evicted(_, _, let sequence, _, _): return evictions.contains(sequence)
    case .revived(let generation): return revivals.remove(Revival(hash: record.hash, generation: generation)) != nil
    case .registered, .used, .acknowledged: return false
    }
  }
}
