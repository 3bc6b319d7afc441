import ClusterNode
import LogStorage
import NIOCore
import Primitives
import StateMachine

/// A node that only serves a sidecar's store.
package protocol StandInNode: NodeHandle {}

extension StandInNode {
  package var status: NodeStatus {
    var status = NodeStatus(clusterID: 1, memberID: 1, name: "stand-in")
    status.leaderID = 1
    return status
  }

  package var header: (clusterID: UInt64, memberID: UInt64, term: UInt64) { (1, 1, 1) }
  package var isLearner: Bool { false }
  package var isCorrupt: Bool { false }

  package func propose(
    _ commands: [Command], on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<[CommandResult], ProposalError>) -> Void
  ) { propose(commands, completion: completion) }

  package func pickLeaseID() -> LeaseID { preconditionFailure("the sidecar picks its own") }

  package func changeMembership(
    _ change: MemberChange, on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<[ClusterMember], MembershipError>) -> Void
  ) { preconditionFailure("not a sidecar's request") }

  package func transferLeadership(
    to target: UInt64, on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<Void, TransferError>) -> Void
  ) { preconditionFailure("not a sidecar's request") }

  package func defragment(
    on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, StorageError>) -> Void
  ) {
    preconditionFailure("not a sidecar's request")
  }
}
