import Keyspace
import Primitives

/// Entries that do not belong to this node's share of the cache, because the shares have changed.
extension EntryPlanner {
  package enum Departure: Hashable, Sendable {
    /// It belongs to this node, or ends by itself.
    case stays
    case end(EntryChange)
    /// Cancel the eviction. The entry can end after that.
    case cancel(RevivalCandidate)
  }

  /// The entry ends without an eviction, because another node has it now and may still see it used. For the same reason,
  /// an eviction for age or size that no subscriber has acknowledged is cancelled. What was deleted on request goes on.
  package func planDeparture(_ stored: StoredEntry, newLease: LeaseID) -> Departure {
    guard let record = stored.record, !policy.owns(stored.entry.key) else { return .stays }
    switch record.state {
    case .live: return .end(removal(of: stored, record))
    case .evicting(let sequence, .expired), .evicting(let sequence, .size):
      let plan = planKeep(stored, sequence: sequence, ttlMilliseconds: nil, newLease: newLease)
      if case .revive(let candidate) = plan { return .cancel(candidate) }
      return .stays
    case .evicting: return .stays
    }
  }

  func removal(of stored: StoredEntry, _ record: EntryRecord) -> EntryChange {
    EntryChange(
      entry: stored.entry, before: record, after: nil, comparisons: stored.isUnchanged(layout),
      operations: stored.deleting(layout), revokes: stored.leftLeases)
  }
}
