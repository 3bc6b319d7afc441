import HostSupport
import Primitives
import Synchronization

/// Picks new lease IDs. The store refuses an ID that is taken, and the caller tries again with another one.
///
/// The IDs of a process are consecutive, from a random start. The state file keeps leases in the order of their IDs, so
/// entries that are registered together share its pages. With random IDs, each would dirty a page of its own.
package final class LeaseNumbers: Sendable {
  private let last: Atomic<LeaseID>

  /// The upper half of all IDs is room to count.
  package init(_ clock: SidecarClock) { last = Atomic(LeaseID(clock.random() >> 2)) }

  package func next() -> LeaseID { last.add(1, ordering: .relaxed).newValue }
}
