import LogStorage
import NodeCore
import PeerProtocol
import Primitives
import Raft
import StateMachine
import Synchronization

/// Events that other threads send to the raft thread. Large payloads are stored indirectly: every event in the queue takes
/// as much room as the largest.
enum NodeEvent: Sendable {
  case proposal(CallerProposal)
  /// Readers wait in `ReadBarriers`.
  case readBarrier
  case persisted(index: LogIndex, term: Term)
  case received([PeerMessage], from: NodeID)
  /// The connection to that member is lost.
  case disconnected(NodeID)
  /// See `MemberEvent.testified`.
  indirect case testified(Testimony?, by: NodeID)
  /// Another member starts, and asks what this one knows about it.
  case testify(about: NodeID, @Sendable (Testimony) -> Void)
  /// Another member reports that this one has been removed.
  case expelled
  /// Another member's state has been received and can replace this one's.
  indirect case snapshotReady(ReceivedState)
  case snapshotSent(to: NodeID, index: LogIndex)
  case snapshotFailed(to: NodeID, index: LogIndex)
  /// Transfers the leadership; nil means to the most suitable member. The backlog counts it as a proposal without
  /// bytes.
  case transferLeadership(to: NodeID?, Waiter)
  /// The engine has stored the state up to this entry. `logBytes` had been appended to the log by then.
  case engineCommitted(LogBase, logBytes: Int64)
  /// The disk is full, so the engine cannot commit.
  case engineBlocked
  /// The engine has stored a burst of changes, and has freed them.
  case burstEnded
  /// A write was refused for lack of space: raise the alarm.
  case quotaExceeded
  /// Asks for the member's state, and whether this thread lives.
  case inquiry(@Sendable (MemberOutlook) -> Void)
  /// Asks how far the other members are.
  case survey(@Sendable ([MemberProgress]) -> Void)
  /// See `Node.advanceLeaseClock`.
  case advanceClock(milliseconds: Int64)
  /// Settings have changed.
  indirect case adjusted(NodeConfiguration, MemberSettings)
  case stop(@Sendable () -> Void)
}

extension NodeEvent {
  var isReadySnapshot: Bool {
    if case .snapshotReady = self { true } else { false }
  }
}

/// One caller's commands on their way to the log.
struct CallerProposal: Sendable {
  var commands: [Command]
  /// Approximate size in the log.
  var bytes: Int
  /// Gives way to others (`NodeHandle.proposeBeyondQuota`).
  var isBackground = false
  var waiter: Waiter
}

/// Limits the requests that wait for an answer. Overload then fails at once ("too many requests") instead of using up
/// memory.
final class ProposalBacklog: Sendable {
  private struct Load {
    var count = 0
    var bytes = 0
    var stopped = false
  }

  private let load = Mutex(Load())

  /// Returns nil if there is room, and reserves it.
  func refusal(bytes: Int) -> ProposalError? {
    load.withLock { load in
      if load.stopped { return .stopped }
      if load.count >= Limits.maxProposalBacklog || load.bytes + bytes > Limits.maxProposalBacklogBytes {
        return .tooManyRequests
      }
      load.count += 1
      load.bytes += bytes
      return nil
    }
  }

  func release(count: Int, bytes: Int) {
    load.withLock { load in
      load.count -= count
      load.bytes -= bytes
    }
  }

  var count: Int { load.withLock { $0.count } }

  func stop() { load.withLock { $0.stopped = true } }
}
