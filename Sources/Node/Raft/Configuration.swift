import Primitives

package struct Configuration: Sendable {
  /// This member; not 0.
  package var id: NodeID
  /// Milliseconds, at least 1. A follower that hears no leader for one to two times this long campaigns (thesis §3.4).
  package var electionTimeout: Int64
  /// Milliseconds, at least 1 and below `electionTimeout`.
  package var heartbeatInterval: Int64
  /// Ask for pre-votes before a campaign, so that a member that was cut off does not disrupt the cluster (thesis §9.6).
  package var preVote: Bool
  /// A leader that hears no quorum for an election timeout steps down (thesis §6.2), and members that hear a leader
  /// refuse to vote for another candidate (§4.2.3).
  package var checkQuorum: Bool
  /// A leader answers reads without another round if a quorum has answered heartbeats that were sent within the last
  /// 9/10 of an election timeout (thesis §6.4.1). This is safe only if no member's clock runs faster than another's by
  /// a ninth. Needs `checkQuorum`.
  package var leaseReads: Bool
  /// Seed for random timeouts and for the IDs of forwarded reads; combined with `id`. Use a different one at each start
  /// of a member, so that a late response to a read from before the restart is not taken for the response to a new one.
  package var seed: UInt64
  /// Limit of unacknowledged appends to one peer.
  package var maxInflightMessages: Int
  /// Limit of unacknowledged entries to one peer, as the sum of their weights.
  package var maxInflightBytes: Int
  /// Limit for the weight of the entries in one append. A single entry may exceed it.
  package var maxMessageBytes: Int
  /// Limit for the weight of accepted entries that have not been handed out as committed. Beyond it, proposals are
  /// refused. Without a backlog, a proposal of any size is accepted.
  package var maxBacklogBytes: Int

  package init(
    id: NodeID, electionTimeout: Int64 = 1_000, heartbeatInterval: Int64 = 100,
    preVote: Bool = true, checkQuorum: Bool = true, leaseReads: Bool = false, seed: UInt64 = 0,
    maxInflightMessages: Int = 256, maxInflightBytes: Int = 64 * 1024 * 1024, maxMessageBytes: Int = 1024 * 1024,
    maxBacklogBytes: Int = Limits.maxProposalBacklogBytes
  ) {
    self.id = id
    self.electionTimeout = electionTimeout
    self.heartbeatInterval = heartbeatInterval
    self.preVote = preVote
    self.checkQuorum = checkQuorum
    self.leaseReads = leaseReads
    self.seed = seed
    self.maxInflightMessages = maxInflightMessages
    self.maxInflightBytes = maxInflightBytes
    self.maxMessageBytes = maxMessageBytes
    self.maxBacklogBytes = maxBacklogBytes
  }

  /// Milliseconds for which a quorum's responses prevent the election of another leader, counted from the time when the
  /// heartbeat was sent.
  var lease: Int64 { electionTimeout - electionTimeout / 10 }

  func checkedBounds() -> Configuration {
    precondition(id != 0, "a raft member's id must not be 0")
    precondition(checkQuorum || !leaseReads, "leases need members that do not vote a living leader away")
    precondition(
      heartbeatInterval > 0 && electionTimeout > heartbeatInterval,
      "the heartbeat interval must be positive and below the election time-out")
    precondition(
      maxInflightMessages > 0 && maxInflightBytes > 0 && maxMessageBytes > 0 && maxBacklogBytes > 0,
      "raft's limits must be positive")
    return self
  }
}
