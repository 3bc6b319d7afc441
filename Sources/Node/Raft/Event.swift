/// An event for a member. The shell passes events one at a time, each with the time.
package enum Event: Sendable {
  /// Time has passed. Needed at `RaftCore.nextDeadline`; harmless at any other time.
  case tick
  case received(Message)
  /// Payloads to append, in order, one entry each, all or none. `Output.accepted` remains nil if they are refused,
  /// because this member is not the leader, a transfer of leadership is under way, or the backlog is full.
  case propose([[UInt8]])
  /// Changes the membership to `target`, which must not be joint (thesis §4). One entry is enough if at most one voter
  /// is added or removed; otherwise the change uses a joint membership, and the leader appends the final one by itself.
  /// `command` is for the state machine and goes into the first entry. The result is in `Output.accepted` or
  /// `Output.refusedMembership`.
  case proposeMembership(target: Membership, command: [UInt8])
  /// Transfers the leadership to another voter (thesis §3.10). `RaftCore.transferTarget` shows whether the transfer is
  /// under way. It ends with the leadership, or is cancelled after an election timeout.
  case transferLeadership(to: NodeID)
  /// The state up to `index`, requested by `Output.sendSnapshot`, has been transferred to that peer.
  case snapshotSent(to: NodeID, index: LogIndex)
  /// The requested state could not be transferred. The leader requests it again when it hears from the peer.
  case snapshotFailed(to: NodeID)
  /// The connection to a peer is lost, so unacknowledged messages may be lost too.
  case unreachable(NodeID)
  /// Requests an index that makes a read linearizable once it is applied. All reads that wait share one context;
  /// contexts under way must differ. A follower asks its leader. The result is in `Output.readStates` or
  /// `Output.refusedReads`, possibly several steps later.
  case readIndex(context: UInt64)
  /// The disk's completion: every write up to the one with this entry is durable. Writes become durable in the order in
  /// which they were handed out. One completion may report several writes.
  case persisted(index: LogIndex, term: Term)
  /// The state machine has applied every entry up to here. A member without peers drops these entries at once, because
  /// no other member needs them.
  case applied(LogIndex)
  /// A durable snapshot covers every entry up to here (at most the applied index), so drop these entries. With peers,
  /// keep some entries for those that lag a little, and all entries after a snapshot that is being sent.
  case compact(through: LogIndex)
}
