import Primitives
import SidecarCore

package struct LeaseTime: Hashable, Sendable {
  package var remainingMilliseconds: Int64
  package var grantedMilliseconds: Int64
  /// By the store's clock.
  package var deadlineMilliseconds: Int64

  package init(deadlineMilliseconds: Int64, grantedMilliseconds: Int64, at now: Int64) {
    remainingMilliseconds = max(0, deadlineMilliseconds - now)
    self.grantedMilliseconds = grantedMilliseconds
    self.deadlineMilliseconds = deadlineMilliseconds
  }
}

/// A marker's value with the lease that it is attached to.
package struct MarkerLease: Hashable, Sendable {
  package var marker: EntryMarker?
  package var lease: LeaseID

  package init(marker: EntryMarker?, lease: LeaseID) {
    self.marker = marker
    self.lease = lease
  }

  package init(_ stored: StoredEntry) { self.init(marker: stored.marker, lease: stored.lease) }
}

package struct MarkerRenewal: Sendable {
  package var entry: EntryName
  package var renewal: EntryRenewal

  package init(entry: EntryName, renewal: EntryRenewal) {
    self.entry = entry
    self.renewal = renewal
  }
}

package enum RenewalOutcome: Hashable, Sendable {
  /// The marker's lease has been renewed.
  case renewed
  /// The marker has moved to another lease.
  case placed(MarkerPlacement)
  /// The lease or the marker has changed: read the entry again.
  case gone
}

/// The lease to which a marker is attached, if entries share leases.
package struct MarkerPlacement: Hashable, Sendable {
  package var lease: LeaseID
  package var revision: Int64
  /// The time for which hits need not renew the marker, counted from the request.
  package var freshMilliseconds: Int64

  package init(lease: LeaseID, revision: Int64, freshMilliseconds: Int64) {
    self.lease = lease
    self.revision = revision
    self.freshMilliseconds = freshMilliseconds
  }
}
