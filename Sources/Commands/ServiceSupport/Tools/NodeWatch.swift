import CacheSidecar
import ClusterNode

/// The part that `leasehold watch` has in the node of one folder.
package protocol NodeWatch: Sendable {
  var termination: Termination { get }
  /// Set when it is open.
  var node: Node? { get set }

  func complete(_ setup: inout Sidecar.Setup)
  /// Called when the stored rules are known, before anything is evicted.
  func begin(_ sidecar: Sidecar) async throws
  func end(_ sidecar: Sidecar) async
}
