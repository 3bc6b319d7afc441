// A member's status for the shell.

extension RaftCore {
  package var role: Role {
    switch state {
    case .follower(let following): .follower(leader: following.leader)
    case .preCandidate: .preCandidate
    case .candidate: .candidate
    case .leader: .leader
    }
  }

  /// The leader of this term, if known.
  package var leader: NodeID? {
    switch state {
    case .follower(let following): following.leader
    case .preCandidate, .candidate: nil
    case .leader: configuration.id
    }
  }

  package var commitIndex: LogIndex { log.commitIndex }
  package var lastIndex: LogIndex { log.lastIndex }
  /// The first entry in memory, or the next one if there is none.
  package var firstIndex: LogIndex { log.base.index + 1 }
  /// The last entry that is durable on this member.
  package var durableIndex: LogIndex { log.durableIndex }
  /// Whether the next completion of this member's disk may commit or hand out entries. Otherwise the shell may deliver it
  /// together with the next event.
  package var awaitsDisk: Bool {
    guard log.durableIndex < log.lastIndex else { return false }
    if log.commitIndex > log.durableIndex { return true }
    guard case .leader(let leadership) = state else { return false }
    return leadership.isUnheard || quorumIndex(ownIndex: log.lastIndex) > log.commitIndex
  }
  package var appliedIndex: LogIndex { log.appliedIndex }
  /// Weight of the accepted entries that have not been handed out as committed.
  package var backlogBytes: Int { log.backlogBytes }
  /// The term of an entry; nil if it is not in memory.
  package func term(at index: LogIndex) -> Term? { log.term(at: index) }

  /// The membership in force here: the last one in the log, committed or not (thesis §4.1).
  package var membership: Membership { memberships.latest }
  /// The last membership that is known to be committed.
  package var committedMembership: Membership { memberships.membership(asOf: log.commitIndex) }
  /// The membership in force after entry `index`, which must be at least `firstIndex` - 1.
  package func membership(asOf index: LogIndex) -> Membership {
    precondition(index >= log.base.index, "the memberships before entry \(firstIndex) are forgotten")
    return memberships.membership(asOf: index)
  }
  /// This member knows no others.
  package var isAlone: Bool { standing.isAlone }

  /// The leader has committed an entry of its own term, so reads need not wait for that.
  package var hasCommittedInTerm: Bool {
    guard case .leader(let leadership) = state else { return false }
    return log.commitIndex >= leadership.firstIndex
  }

  /// The member to which this leader is transferring its leadership.
  package var transferTarget: NodeID? {
    guard case .leader(let leadership) = state else { return nil }
    return leadership.transfer?.target
  }

  /// The leader's view of its peers, ascending by ID; empty on other members.
  package var progress: [PeerProgress] {
    guard case .leader(let leadership) = state else { return [] }
    let membership = memberships.latest
    return leadership.peers.map { peer in
      PeerProgress(
        id: peer.id, match: peer.match, heardAt: peer.heardAt, isActive: peer.isActive || peer.wasActive,
        isLearner: membership.isLearner(peer.id), isSendingSnapshot: peer.flow == .snapshot)
    }
  }

  /// The time of the next `.tick`; `Instant.never` if none is needed.
  package var nextDeadline: Instant {
    guard case .leader(let leadership) = state else { return electionDeadline }
    if leadership.peers.isEmpty { return .never }
    var deadline = leadership.heartbeatDeadline
    if configuration.checkQuorum { deadline = min(deadline, leadership.quorumDeadline) }
    if let transfer = leadership.transfer { deadline = min(deadline, transfer.deadline) }
    return deadline
  }
}

/// The leader's view of one peer.
package struct PeerProgress: Hashable, Sendable {
  package var id: NodeID
  /// The peer's log equals the leader's up to here, durably.
  package var match: LogIndex
  /// When this leader last heard from the peer; nil if it never did.
  package var heardAt: Instant?
  /// The peer was heard within the last one to two election timeouts, or has not been counted yet.
  package var isActive: Bool
  package var isLearner: Bool
  /// The peer lacks entries that the leader has dropped, and waits until the shell has transferred a state.
  package var isSendingSnapshot: Bool
}
