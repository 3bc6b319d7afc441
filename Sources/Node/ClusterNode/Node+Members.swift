import NIOCore
import PeerProtocol
import StateMachine

// The cluster's members: reading and changing them.

extension Node {
  package var members: [ClusterMember] { read { $0.cluster.members } }

  package var isLearner: Bool { published.isLearner }

  package var isCorrupt: Bool { published.isCorrupt }

  package var takesPart: Bool { milestones.admission.isReached && !milestones.end.isReached }

  /// Passes on another member's answer to the question of this start; nil if it could not be reached.
  package func note(_ testimony: Testimony?, from witness: UInt64) { inbox.post(.testified(testimony, by: witness)) }

  /// What this member tells others about its log. The raft thread does not answer while it hangs, nor after `stop`:
  /// then this returns nil when its task is cancelled.
  package func ownTestimony() async -> Testimony? {
    let (answers, answer) = AsyncStream<Testimony>.makeStream()
    inbox.post(.testify(about: identity.memberID) { answer.yield($0) })
    return await answers.first { _ in true }
  }

  package func changeMembership(
    _ change: MemberChange, on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<[ClusterMember], MembershipError>) -> Void
  ) {
    propose([.member(change)], on: eventLoop) { outcome in
      switch outcome {
      case .failure(.membership(let refusal)): completion(.failure(.unready(refusal)))
      case .failure(let error): completion(.failure(.proposal(error)))
      case .success(let results):
        switch results[0] {
        case .members(let members, _): completion(.success(members))
        case .refused(.member(let refusal)): completion(.failure(.refused(refusal)))
        default: preconditionFailure("a change of members came to \(results[0])")
        }
      }
    }
  }

  package func transferLeadership(
    to target: UInt64, on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<Void, TransferError>) -> Void
  ) {
    let waiter = Waiter(eventLoop: eventLoop) { outcome in
      switch outcome {
      case .success: completion(.success(()))
      case .failure(.badLeaderTransferee): completion(.failure(.badTransferee))
      case .failure(.notLeader): completion(.failure(.notLeader))
      case .failure(.stopped): completion(.failure(.stopped))
      case .failure: completion(.failure(.tookTooLong))
      }
    }
    post(transferTo: target, waiter)
  }
}
