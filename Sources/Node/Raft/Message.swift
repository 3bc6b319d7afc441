/// A message between members. `term` is the sender's term, except in a pre-vote: there it is the term that the sender
/// wants to enter, and a grant repeats it.
///
/// The shell creates `.snapshot` messages, because it transfers the state itself. The leader asks for a transfer in
/// `Output.sendSnapshot`. The receiver's shell delivers the message when the state has arrived, with the leader and the
/// term from the start of the transfer.
package struct Message: Hashable, Sendable {
  package enum Body: Hashable, Sendable {
    case voteRequest(VoteRequest)
    case voteResponse(VoteResponse)
    case appendRequest(AppendRequest)
    case appendResponse(AppendResponse)
    case heartbeat(Heartbeat)
    case heartbeatResponse(HeartbeatResponse)
    /// The leader asks the receiver to campaign at once and replace it (thesis §3.10).
    case timeoutNow
    case snapshot(SnapshotMark)
    /// A follower asks the leader for a read index (thesis §6.4); `context` only identifies the request.
    case readRequest(context: UInt64)
    case readResponse(context: UInt64, index: LogIndex)
    /// The receiver of the request is not the leader.
    case readRefused(context: UInt64)
  }

  package var from: NodeID
  package var to: NodeID
  package var term: Term
  package var body: Body

  package init(from: NodeID, to: NodeID, term: Term, body: Body) {
    self.from = from
    self.to = to
    self.term = term
    self.body = body
  }
}

package struct VoteRequest: Hashable, Sendable {
  /// A pre-vote asks whether the receiver would vote for the sender. It changes no state (thesis §9.6).
  package var isPreVote: Bool
  /// The last entry of the candidate's log: a voter with a newer log refuses (thesis §3.6.1).
  package var last: EntryID
  /// The leader has asked for this campaign, so hearing from it is no reason to refuse (thesis §4.2.3, last paragraph).
  package var isTransfer: Bool

  package init(isPreVote: Bool, last: EntryID, isTransfer: Bool = false) {
    self.isPreVote = isPreVote
    self.last = last
    self.isTransfer = isTransfer
  }
}

package struct VoteResponse: Hashable, Sendable {
  package var isPreVote: Bool
  package var isGranted: Bool

  package init(isPreVote: Bool, isGranted: Bool) {
    self.isPreVote = isPreVote
    self.isGranted = isGranted
  }
}

package struct AppendRequest: Hashable, Sendable {
  /// The entry just before `entries`. The receiver must have it (thesis §3.5).
  package var previous: EntryID
  /// Contiguous, the first at `previous.index + 1`; may be empty.
  package var entries: [Entry]
  /// The leader's commit index, which may be after `entries`.
  package var commit: LogIndex

  package init(previous: EntryID, entries: [Entry], commit: LogIndex) {
    self.previous = previous
    self.entries = entries
    self.commit = commit
  }
}

package enum AppendResponse: Hashable, Sendable {
  /// Every entry up to here equals the leader's and is durable.
  case matched(LogIndex)
  /// The receiver's log does not contain `previous`, whose index is `rejected`. `hint` is the newest entry of its log
  /// that the leader may have too: its index is at most `rejected`, and its term at most that of `previous` (thesis
  /// §3.5, last paragraph).
  case mismatch(rejected: LogIndex, hint: EntryID)
}

package struct Heartbeat: Hashable, Sendable {
  /// The leader's commit index, limited to the part of the receiver's log that is known to match.
  package var commit: LogIndex
  /// The latest round of reads that the leader wants to have confirmed (thesis §6.4); 0 if there is none.
  package var readRound: UInt64

  package init(commit: LogIndex, readRound: UInt64) {
    self.commit = commit
    self.readRound = readRound
  }
}

package struct HeartbeatResponse: Hashable, Sendable {
  /// The heartbeat's round.
  package var readRound: UInt64

  package init(readRound: UInt64) { self.readRound = readRound }
}

/// Identifies a state: the result of all entries up to `last`, with the membership at that point.
package struct SnapshotMark: Hashable, Sendable {
  package var last: EntryID
  package var membership: Membership

  package init(last: EntryID, membership: Membership) {
    self.last = last
    self.membership = membership
  }
}
