import Keyspace
import Primitives

// etcd does not tell on which lease a deleted key was, unless it reads the previous record of each. It deletes all keys of a
// lease at one revision, however, and a shared lease's own key names the lease.

extension StoreLayout {
  /// Shared leases and the markers of entries. There are few other keys between them.
  package var sharedLeasesAndMarkers: KeyRange {
    guard let end = allMarkers.prefixEnd else { preconditionFailure("a prefix that ends with a slash has an end") }
    return .halfOpen(start: allSharedLeases, end: end)
  }

  /// Returns the deletions of entries' markers, each with the lease that the marker was on; 0 if it was deleted by itself.
  /// - Parameter deletions: those of whole revisions in `sharedLeasesAndMarkers`.
  package func endedMarkers(in deletions: [KeyspaceEvent]) -> [KeyspaceEvent] {
    let sharedLeases = allSharedLeases
    var leases: [Int64: LeaseID] = [:]
    for event in deletions where event.record.key.hasPrefix(sharedLeases) {
      if let lease = sharedLeaseID(of: event.record.key) { leases[event.record.modRevision] = lease }
    }
    var markers: [KeyspaceEvent] = []
    markers.reserveCapacity(deletions.count)
    for event in deletions where event.record.key.hasPrefix(allMarkers) {
      markers.append(event)
      if let lease = leases[event.record.modRevision] { markers[markers.count - 1].previousLease = lease }
    }
    return markers
  }
}
