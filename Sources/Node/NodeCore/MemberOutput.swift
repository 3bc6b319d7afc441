import PeerProtocol
import Primitives
import Raft
import StateMachine

/// An event for a member. The shell passes events one at a time, each with the time.
package enum MemberEvent: Sendable {
  /// A caller's commands, with an approximate size of `bytes` in the log.
  case proposal([Command], bytes: Int, ticket: Ticket)
  /// The same for work that gives way to callers (see `BackgroundPace`).
  case backgroundProposal([Command], bytes: Int, ticket: Ticket)
  /// A caller wants to read a state that is at least as new as this moment.
  case read(ReadTicket)
  /// Writes to the log are durable: see Raft's event of the same name.
  case persisted(index: LogIndex, term: Term)
  case received(PeerMessage, from: NodeID)
  /// Another member's answer to the question of a start (`MemberCore.checkData`); nil if it could not be reached.
  indirect case testified(Testimony?, by: NodeID)
  /// The connection to that member is lost. The last messages may be lost too.
  case disconnected(NodeID)
  /// The engine has stored the state up to this entry. `logBytes` is the current length of the log.
  case stored(index: LogIndex, logBytes: Int64)
  /// A request was refused for lack of space, so an alarm is due.
  case quotaExceeded
  /// See `MemberCore.storeClock`.
  case advanceClock(milliseconds: Int64)
  /// A state from another member has been received. The message arrived with it.
  case snapshotReady(Message)
  /// The result of sending a state. `index` is the last entry in it and identifies it.
  case snapshotSent(to: NodeID, index: LogIndex)
  case snapshotFailed(to: NodeID, index: LogIndex)
  case transferLeadership(to: NodeID, ticket: Ticket)
  /// The member is about to stop, so another one should lead.
  case handOver(ticket: Ticket)
}

/// Limits of the member's store.
package struct StoreLoad: Sendable {
  /// Nothing may be applied before the engine's next commit.
  package var isFull: Bool
  /// The rest of the room before `isFull` is for callers. A large commit takes longer than they wait.
  package var isNearlyFull = false
  /// The disk is full, so the engine cannot commit.
  package var isBlocked: Bool
  /// Usage is far enough below the quota to clear the alarm.
  package var isRelaxed: Bool
  /// Whether the member clears its own quota alarm. Otherwise an operator has to.
  package var takesAlarmBack: Bool

  package init(isFull: Bool, isBlocked: Bool, isRelaxed: Bool, takesAlarmBack: Bool) {
    self.isFull = isFull
    self.isBlocked = isBlocked
    self.isRelaxed = isRelaxed
    self.takesAlarmBack = takesAlarmBack
  }

  /// Whether background work waits for the engine's commit. On a full disk none comes until evictions have made room.
  var stopsBackground: Bool { isFull || isNearlyFull && !isBlocked }
}

/// A message and its addressee.
package typealias Envelope = (to: NodeID, message: PeerMessage)

/// Data for the disk and for other members. `messages` may leave at once; `held` must wait until all writes so far,
/// including this one, are durable.
package struct Parcel: Sendable {
  package var persist: Output.Persist
  package var messages: [Envelope]
  package var held: [Envelope]
}

/// The requests of one turn to the shell. Handle `raft.restore` first. Take the data to write and send with
/// `MemberCore.takeParcel`.
package struct MemberOutput: Sendable {
  package var raft = Output()
  var messages: [Envelope] = []
  package var answers: [(ticket: Ticket, result: ProposalResult)] = []
  package var reads: [(ticket: ReadTicket, failure: ProposalError?)] = []
  package var notices: [Notice] = []
  /// An applied entry has changed the members or their addresses.
  package var membersChanged = false
  /// A requested alarm has been raised or cleared, or could not be raised. A new request for an alarm is possible.
  package var alarmIsSettled = false
  /// Compaction has freed space.
  package var hasCompacted = false
  /// An applied entry has changed users or roles, or enabled or disabled authentication.
  package var authChanged = false
  var appliedUnits = AppliedUnits()
  /// Changes of tokens, in order.
  package var tokenChanges: [TokenChange] = []

  package init() {}

  /// Empties the output and keeps its memory for the next turn.
  mutating func reset() {
    raft.reset()
    messages.removeAll(keepingCapacity: true)
    answers.removeAll(keepingCapacity: true)
    reads.removeAll(keepingCapacity: true)
    notices.removeAll(keepingCapacity: true)
    membersChanged = false
    alarmIsSettled = false
    hasCompacted = false
    authChanged = false
    appliedUnits = AppliedUnits()
    tokenChanges.removeAll(keepingCapacity: true)
  }
}

/// A change of the tokens, which are not part of the state. Each member learns them from the log and keeps them while
/// they are used.
package enum TokenChange: Hashable, Sendable {
  /// The user has authenticated. The token is the prefix, a dot and the entry's index.
  case issued(prefix: Bytes, index: LogIndex, user: Bytes)
  /// The user was deleted or has a new password.
  case revoked(user: Bytes)
  /// Authentication was disabled, or another state has replaced this one.
  case cleared
}

/// An event that the shell logs or counts.
package enum Notice: Sendable {
  /// This member leads, and its lease clock starts at this value.
  case leads(term: Term, clock: LeaseClock)
  case noLongerLeads
  case expiring(leases: Int, lagMilliseconds: Int64)
  case quotaAlarm(AlarmAction)
  /// Compaction to this revision has been proposed by the configured rule.
  case autoCompaction(revision: Int64)
  /// This leader's log has not become durable for some time, so it transfers the leadership.
  case diskIsStuck(successor: NodeID)
  /// This member's state differs from the one on which a majority agrees.
  case corrupt(index: LogIndex, own: UInt64, agreed: UInt64)
  /// The member's disk has everything that the member may have acknowledged. From now on its data is `DataOrigin.own`.
  case dataIsConfirmed
  /// The member takes no further part in the cluster, and its process has to end.
  case dataIsLost(DataLoss)
  /// This member has been removed from the cluster.
  case removed
}
