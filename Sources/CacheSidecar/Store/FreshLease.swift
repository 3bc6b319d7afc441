import Primitives
import Synchronization

/// Picks new lease IDs. The store refuses an ID that is taken, and the caller tries again with another one.
///
/// The IDs of a process are consecutive, from a random start. The state file keeps leases in the order of their IDs, so
/// entries that are registered together share its pages. With random IDs, each would dirty a page of its own.
enum FreshLease {
  /// The upper half of all IDs is room to count.
  private static let last = Atomic<LeaseID>(.random(in: 0...LeaseID.max / 2))

  static func pick() -> LeaseID { last.add(1, ordering: .relaxed).newValue }
}
