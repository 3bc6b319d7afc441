/// The requests of one step to the shell. Their order matters: write `persist` to the disk; send `sendNow` at once (a
/// leader may send appends before its own fsync, thesis §10.2.1); send each message in `sendAfterPersist` when the data
/// that it names is durable. Several steps may share one output, because a step only appends to it. But `accepted` has
/// room for one `propose` per output.
package struct Output: Sendable {
  package struct Persist: Sendable {
    /// nil if it has not changed. Write it before `entries`.
    package var hardState: HardState?
    /// Contiguous. A first index at or below the last index written so far truncates what follows.
    package var entries: [Entry] = []

    package var isEmpty: Bool { hardState == nil && entries.isEmpty }
  }

  /// If not nil, this member's state and log restart after this entry (thesis §7). Handle it before `persist` and
  /// `commit`: write the log's restart before the hard state in `persist`, and drop the entries of earlier outputs that
  /// have not been applied. The shell must make the state durable before it delivers `.snapshot`. If this is still nil
  /// after such a delivery, the state was not needed. An output contains at most one snapshot.
  package var restore: SnapshotMark?
  package var persist = Persist()
  package var sendNow: [Message] = []
  package var sendAfterPersist: [HeldMessage] = []
  /// Committed and locally durable entries, in order, each exactly once.
  package var commit: [Entry] = []
  /// Reads that are linearizable once `index` is applied.
  package var readStates: [(context: UInt64, index: LogIndex)] = []
  /// Reads that cannot be answered, because there is no leader or it has stepped down.
  package var refusedReads: [UInt64] = []
  /// First index and term of this step's proposals or membership change; nil if refused.
  package var accepted: (firstIndex: LogIndex, term: Term)?
  /// The reason why this step's membership change was refused.
  package var refusedMembership: MembershipRefusal?
  /// Peers to which the shell has to transfer this member's latest state, because they lack entries that are dropped
  /// here. Each peer is listed once, and receives no entries until `.snapshotSent` or `.snapshotFailed` has arrived for
  /// it.
  package var sendSnapshot: [NodeID] = []
  /// A leader's message has proved that this member's data is wrong. The shell must pass no further events.
  package var loss: DataLoss?

  package init() {}

  /// Empties the output and keeps its memory for the next step.
  package mutating func reset() {
    restore = nil
    persist.hardState = nil
    persist.entries.removeAll(keepingCapacity: true)
    sendNow.removeAll(keepingCapacity: true)
    sendAfterPersist.removeAll(keepingCapacity: true)
    commit.removeAll(keepingCapacity: true)
    readStates.removeAll(keepingCapacity: true)
    refusedReads.removeAll(keepingCapacity: true)
    accepted = nil
    refusedMembership = nil
    sendSnapshot.removeAll(keepingCapacity: true)
    loss = nil
  }
}

package enum MembershipRefusal: Hashable, Sendable {
  case notLeader
  /// No entry of the leader's own term is committed yet, so a predecessor's change may still be in some log (the
  /// erratum to thesis §4.1).
  case notReady
  /// The last change is not committed yet, or the joint membership is still in force.
  case changeUnderWay
  case transferUnderWay
  /// The target is joint, has no voters, or is not valid.
  case impossibleTarget
}

/// A message that depends on durable data of this member, and the data that must be durable before it leaves.
package struct HeldMessage: Hashable, Sendable {
  package var message: Message
  package var waitsFor: Durability
}

/// Data that must be durable: this term and vote (or a later term) and, if `entry` is given, everything up to it.
///
/// This data was handed out in `persist`, in this step or an earlier one. A shell that writes in order may therefore
/// send a held message as soon as all writes up to and including this step are durable. It may also send a message
/// whose entry has been truncated meanwhile, because the message belongs to an older term.
package struct Durability: Hashable, Sendable {
  package var term: Term
  package var vote: NodeID
  package var entry: EntryID?
}
