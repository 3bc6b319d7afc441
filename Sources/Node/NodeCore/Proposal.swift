import Primitives
import StateMachine

/// A number from the shell that identifies the caller of a proposal.
package typealias Ticket = UInt64
/// A number from the shell that identifies the callers of a linearizable read.
package typealias ReadTicket = UInt64

package typealias ProposalResult = Result<[CommandResult], ProposalError>

package enum ProposalError: Error, Hashable, Sendable {
  case noLeader
  case notLeader
  /// The target is unable to take over the leadership.
  case badLeaderTransferee
  case tooManyRequests
  case requestTooLarge
  /// The quota is used up, and an alarm has been raised.
  case noSpace
  case stopped
  /// There was no response in time. The commands may have been applied, or may still be.
  case timedOut
  /// Like `timedOut`, but the leader was lost, and the result cannot be determined any more.
  case timedOutByLeaderFailure
  /// A membership change was refused, because another one is under way or too few members would remain.
  case membership(ReconfigurationRefusal)
  /// This member's state differs from the cluster's.
  case corrupt
}

/// Commands that are appended together in one entry.
package struct Proposal: Sendable {
  package enum Source: Sendable {
    /// A caller at this member.
    case local(Ticket)
    /// A caller at another member, which has forwarded the proposal while this member was the leader of `term`.
    case forwarded(ProposalOrigin, term: UInt64)
    /// This member itself; no caller waits.
    case upkeep(Upkeep)
  }

  /// Work that a member does by itself, with at most one proposal of each kind at a time.
  package enum Upkeep: Hashable, Sendable {
    case expiry, clockStamp, alarm, attributes, promotion, compaction
  }

  package var commands: [Command]
  /// Approximate size in the log.
  package var bytes: Int
  package var source: Source
  /// Time at which the caller receives a timeout.
  package var deadline: MonotonicTime

  package init(commands: [Command], bytes: Int, source: Source, deadline: MonotonicTime) {
    self.commands = commands
    self.bytes = bytes
    self.source = source
    self.deadline = deadline
  }

  /// The callers that wait for it. Several may share a forwarded proposal; then only the number of commands is known.
  var callerCount: Int {
    if case .forwarded = source { min(commands.count, ForwardTable.maxTogether) } else { 1 }
  }

  /// Membership changes have entries of their own, one at a time.
  var changesMembers: Bool {
    guard commands.count == 1, case .member(let change) = commands[0] else { return false }
    if case .publish = change { return false }
    return true
  }
}
