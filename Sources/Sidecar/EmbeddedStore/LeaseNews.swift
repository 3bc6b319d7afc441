import ClusterNode
import Keyspace
import SidecarCore
import Synchronization

/// Selects the events by which entries lose their leases, for the evictor's watch. New entries, and in a storm the
/// evictions and removals of a million entries, are left out.
package final class LeaseNews: Sendable {
  private let planner: EvictionPlanner
  /// The revision of the last removal that was passed on.
  private let removedAt = Atomic<Int64>(0)

  package init(layout: StoreLayout) { planner = EvictionPlanner(layout: layout) }

  package var filter: WatchFilter { WatchFilter { self.includes($0, isNew: $1) } }

  /// Removals in bulk share a revision. The first of them says how far the watch has come.
  private func includes(_ event: KeyspaceEvent, isNew: Bool) -> Bool {
    if event.record.lease != 0 || planner.isExpiry(event) { return false }
    guard isNew, planner.isRemoval(event) else { return true }
    return removedAt.exchange(event.record.modRevision, ordering: .relaxed) != event.record.modRevision
  }
}
