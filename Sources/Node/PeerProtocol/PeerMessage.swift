import Primitives
import Raft
import StateMachine

/// A message from one member to another after the handshake.
package enum PeerMessage: Hashable, Sendable {
  case raft(Message)
  /// Accompanies a leader's heartbeats and the responses to them.
  case beat(PeerBeat)
  /// From a follower to its leader.
  case forward(ForwardedProposal)
  /// From the leader: the forwarded proposal with this sequence number was not appended and never will be.
  case forwardRefused(sequence: UInt64, reason: ForwardRefusal)
}

/// Accompanies a leader's heartbeats and the responses to them. A leader sends the lease clock, which an idle cluster
/// would not see otherwise, and the newest state hash on which a majority agrees. A follower sends its own newest state
/// hash.
package struct PeerBeat: Hashable, Sendable {
  /// The leader's clock; nil in responses, and from a leader that has not committed an entry of its term yet.
  package var clock: LeaseClock?
  /// Index at which `stateHash` was taken; 0 if there is none.
  package var appliedIndex: LogIndex
  /// Rolling hash of everything applied up to `appliedIndex`. If it differs between members, one of them is damaged.
  package var stateHash: UInt64
  package var term: Term

  package init(clock: LeaseClock?, appliedIndex: LogIndex, stateHash: UInt64, term: Term) {
    self.clock = clock
    self.appliedIndex = appliedIndex
    self.stateHash = stateHash
    self.term = term
  }
}

/// Commands from a follower's caller, to be appended as one entry in this order.
package struct ForwardedProposal: Hashable, Sendable {
  package var origin: ProposalOrigin
  /// The leader's term as the sender knows it. A leader of another term refuses the proposal.
  package var term: Term
  package var commands: [Command]

  package init(origin: ProposalOrigin, term: Term, commands: [Command]) {
    self.origin = origin
    self.term = term
    self.commands = commands
  }
}

/// The reason why a leader refused a forwarded proposal. The leader will never append it, so the follower may fail the
/// call or send the proposal again.
package enum ForwardRefusal: UInt8, Hashable, Sendable, CaseIterable {
  case notLeader = 1
  case tooManyRequests = 2
  case requestTooLarge = 3
  case noSpace = 4
  case notEnoughStartedMembers = 5
  case unhealthy = 6
  case learnerNotReady = 7
  case timedOut = 8
  case corrupt = 9
}

/// Selects one of the two connections to a peer.
package enum PeerLane: UInt8, Hashable, Sendable, CaseIterable {
  /// Small messages that are useless when late: heartbeats, votes, reads. If they waited behind a large append,
  /// followers would start elections.
  case urgent
  /// Appends, their responses and forwarded proposals.
  case bulk
}

extension PeerMessage {
  package var lane: PeerLane {
    switch self {
    case .beat: .urgent
    case .forward, .forwardRefused: .bulk
    case .raft(let message):
      switch message.body {
      case .appendRequest, .appendResponse, .snapshot: .bulk
      default: .urgent
      }
    }
  }

  /// For logs and error texts.
  package var name: String {
    switch self {
    case .raft: "raft message"
    case .beat: "beat"
    case .forward: "forwarded proposal"
    case .forwardRefused: "refusal of a forwarded proposal"
    }
  }
}
