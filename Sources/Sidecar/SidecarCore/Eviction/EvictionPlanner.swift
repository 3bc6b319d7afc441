import Keyspace
import Primitives

/// Finds ended leases in the watch on markers and records. `OwedScan` finds those that the watch has missed. In both
/// cases an entry is evicted only if it is LIVE and without a lease when it is read.
package struct EvictionPlanner: Sendable {
  /// An entry that has lost its lease.
  package struct EndedLease: Hashable, Sendable {
    package enum Cause: Int, Hashable, Sendable {
      /// Its time was over, and so are the renewals that any sidecar remembers.
      case expired
      /// It had been evicted before, and now its record is gone; or only its marker is gone, because its record has the
      /// lease now (`PairConversion`). Renewals under way stay valid.
      case removed
      /// It was evicted, removed or released before its time.
      case ended
    }

    package var entry: EntryName
    package var cause: Cause
    package var revision: Int64
    /// Whether its eviction may still have to be decided.
    package var isOwed: Bool
    /// The lease that the marker was on; 0 if the watch does not tell it.
    package var lease: LeaseID = 0
    /// The time since its deadline; 0 on a store whose leases end at their deadlines.
    package var overdueMilliseconds: Int64 = 0
  }

  package let layout: StoreLayout

  package init(layout: StoreLayout) { self.layout = layout }

  /// The leases that ended by these changes, in order. There is one for each entry: the last, with the gravest cause.
  /// Removals before the first other one stand for themselves.
  /// - Parameter includesRecords: the watch tells of records, too.
  package func endedLeases(in events: [KeyspaceEvent], includesRecords: Bool = false) -> [EndedLease] {
    var ended: [EndedLease] = []
    var places: [EntryName: Int] = [:]
    // The entries of which only the marker has changed.
    var loneMarkers: Set<Int> = []
    for event in events {
      guard let lease = endedMarker(event) ?? endedRecord(event) else { continue }
      // A million entries that end together lead to a million removals and nothing else.
      if lease.cause == .removed, places.isEmpty {
        ended.append(lease)
        continue
      }
      if let place = places[lease.entry] {
        loneMarkers.remove(place)
        let former = ended[place].cause
        ended[place] = lease
        if former.rawValue > lease.cause.rawValue { ended[place].cause = former }
      } else {
        places[lease.entry] = ended.count
        if includesRecords, lease.cause == .ended, event.record.key.hasPrefix(layout.allMarkers) {
          loneMarkers.insert(ended.count)
        }
        ended.append(lease)
      }
    }
    for place in loneMarkers { ended[place].cause = .removed }
    return ended
  }

  /// Whether this is the eviction of a record whose time was over. No lease ends by it, so a watch may leave it out.
  package func isExpiry(_ event: KeyspaceEvent) -> Bool {
    guard event.kind == .put, event.record.key.hasPrefix(layout.allRecords),
      case .evicting(_, .expired)? = EntryRecord.glance(at: event.record.value)?.state
    else { return false }
    return true
  }

  /// Whether a record is deleted that had no lease any more, as after the acknowledgement of its eviction. Only a new
  /// event tells that.
  package func isRemoval(_ event: KeyspaceEvent) -> Bool {
    guard case .delete = event.kind else { return false }
    return event.previousLease == 0 && event.record.key.hasPrefix(layout.allRecords)
  }

  private func endedMarker(_ event: KeyspaceEvent) -> EndedLease? {
    guard case .delete(let cause) = event.kind, event.record.key.hasPrefix(layout.allMarkers),
      let entry = layout.entry(of: event.record.key)
    else { return nil }
    return EndedLease(
      entry: entry, cause: cause == .leaseExpired ? .expired : .ended, revision: event.record.modRevision, isOwed: true,
      lease: event.previousLease)
  }

  /// A record that has left its lease, or was deleted.
  private func endedRecord(_ event: KeyspaceEvent) -> EndedLease? {
    guard event.record.lease == 0, event.record.key.hasPrefix(layout.allRecords),
      let (cause, isOwed) = Self.meaning(of: event), let entry = layout.entry(of: event.record.key)
    else { return nil }
    return EndedLease(entry: entry, cause: cause, revision: event.record.modRevision, isOwed: isOwed)
  }

  /// Nil if the entry has a marker, or if its time was over when it was evicted.
  private static func meaning(of event: KeyspaceEvent) -> (EndedLease.Cause, isOwed: Bool)? {
    // The former lease is unknown in a watch that reads from history.
    guard event.kind == .put else { return (event.previousLease == 0 ? .removed : .ended, false) }
    switch EntryRecord.glance(at: event.record.value) {
    case (.evicting(_, let reason), _)?: return reason == .expired ? nil : (.ended, false)
    case (.live, let isLeased)?: return isLeased ? (.ended, true) : nil
    case nil: return nil
    }
  }
}
