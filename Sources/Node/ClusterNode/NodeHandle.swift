import Keyspace
import Leases
import LogStorage
import NIOCore
import NodeCore
import Primitives
import StateMachine

// The node's interface for services in the same process: etcd's gRPC methods and the sidecar's embedded store. `Node`
// implements it.

package typealias ProposalError = NodeCore.ProposalError

/// The reason why a membership change was refused or has failed.
package enum MembershipError: Error, Hashable, Sendable {
  case proposal(ProposalError)
  case refused(MemberRefusal)
  case unready(ReconfigurationRefusal)
}

package enum TransferError: Error, Hashable, Sendable {
  /// The target is not a member, or not a voter.
  case badTransferee
  case notLeader
  /// The target has not taken over in time. This member remains the leader.
  case tookTooLong
  case stopped
}

package struct NodeStatus: Sendable {
  package var clusterID: UInt64
  package var memberID: UInt64
  package var leaderID: UInt64
  package var name: String
  package var term: UInt64
  package var raftIndex: UInt64
  package var appliedIndex: UInt64
  package var databaseSizeBytes: Int64
  package var databaseInUseBytes: Int64
  /// Negative for no limit.
  package var databaseQuotaBytes: Int64
  /// Alarms of all members, sorted.
  package var alarms: [Alarm]
  package var peerURLs: [String]
  package var clientURLs: [String]
}

package protocol NodeHandle: Sendable {
  var status: NodeStatus { get }

  /// Commits commands together, each at its own revision, with results in the same order. `completion` runs on an
  /// internal thread, in log order, together with the others of its batch: it must not block, so leave that thread at
  /// once.
  func propose(
    _ commands: [Command], completion: @escaping @Sendable (Result<[CommandResult], ProposalError>) -> Void)

  /// Commits commands and runs the completion on `eventLoop`. The completions of one applied batch share one hop per
  /// loop.
  func propose(
    _ commands: [Command], on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<[CommandResult], ProposalError>) -> Void)

  /// Like `propose`, but this member's quota does not refuse the commands. An alarm still does.
  /// - Parameter inBackground: the work gives way to callers. It is committed in an entry of its own, and only one such entry
  ///   at a time. Keep the commands to about `backgroundUnits` keys.
  func proposeBeyondQuota(
    _ commands: [Command], inBackground: Bool,
    completion: @escaping @Sendable (Result<[CommandResult], ProposalError>) -> Void)

  /// The number of keys that can be changed at once without a noticeable delay for callers, by the measured cost.
  var backgroundUnits: Int { get }

  /// Whether callers have sent requests recently, so that background work gives way to them.
  var isServingCallers: Bool { get }

  /// Calls back when the applied state is at least as new as everything acknowledged before the call; `read` is then
  /// linearizable. If no round to the other members is needed, it calls back at once on the caller's thread.
  func readBarrier(on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void)

  /// The members as applied here, sorted by ID.
  var members: [ClusterMember] { get }

  /// Whether this member is a learner, as applied here. Every request reads it, so it is cheap.
  var isLearner: Bool { get }

  /// Whether this member's state was found to differ from the cluster's. Every request reads it, so it is cheap.
  var isCorrupt: Bool { get }

  /// False until the member's data is checked at its start, and after it has left the cluster. Every request reads it,
  /// so it is cheap.
  var takesPart: Bool { get }

  /// Users and roles as applied here.
  var auth: AuthGate { get }

  /// Changes the members, with etcd's checks (`--strict-reconfig-check` included). Completes when the change is
  /// committed and applied here, with all members after the change.
  func changeMembership(
    _ change: MemberChange, on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<[ClusterMember], MembershipError>) -> Void)

  /// Transfers the leadership from this member to `target`. Completes when `target` leads.
  func transferLeadership(
    to target: UInt64, on eventLoop: any EventLoop,
    completion: @escaping @Sendable (Result<Void, TransferError>) -> Void)

  /// Rewrites the stored state without gaps. Reads and writes continue meanwhile.
  func defragment(
    on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, StorageError>) -> Void)

  /// Runs `body` on the latest applied state under its lock. Keep it short: read large results in pages.
  func read<R>(_ body: (borrowing StateMachine) throws -> R) rethrows -> R

  /// The current lease clock, as the leader would stamp it.
  var leaseClock: LeaseClock { get }

  /// Nil for a node that does not measure its state.
  var spaceQuota: SpaceQuota? { get }

  /// The state can grow only into what is left of its reserve.
  var isDiskFull: Bool { get }

  /// The last commit of the state has failed for lack of space. Only the log takes writes.
  var isStateBlocked: Bool { get }

  /// Calls `action` after each entry that leaves a lasting key due, or nearly so, in place of an earlier action. It
  /// runs on an internal thread, so it must not block.
  func onDueKeys(_ action: @escaping @Sendable () -> Void)

  /// Returns a random positive lease ID that is not in use.
  func pickLeaseID() -> LeaseID

  /// Opens a group of watches whose batches arrive on `eventLoop`. See `WatchSession`.
  func openWatchSession(on eventLoop: any EventLoop, sink: any WatchSink) -> any WatchSession

  var header: (clusterID: UInt64, memberID: UInt64, term: UInt64) { get }
}

extension NodeHandle {
  package func proposeBeyondQuota(
    _ commands: [Command], inBackground: Bool,
    completion: @escaping @Sendable (Result<[CommandResult], ProposalError>) -> Void
  ) { propose(commands, completion: completion) }

  package var spaceQuota: SpaceQuota? { nil }
  package var isDiskFull: Bool { false }
  package var isStateBlocked: Bool { false }
  package var takesPart: Bool { true }
  package var backgroundUnits: Int { Limits.maxJournalChunkItems }
  package var isServingCallers: Bool { false }
  package func onDueKeys(_ action: @escaping @Sendable () -> Void) {}
}

/// Leaves out events before they are copied for a watch.
package final class WatchFilter: Sendable {
  /// Only a new event, not one from history, says on which lease its key was before.
  package typealias Rule = @Sendable (_ event: KeyspaceEvent, _ isNew: Bool) -> Bool

  package let wants: Rule

  package init(_ wants: @escaping Rule) { self.wants = wants }
}

/// The request for one watch.
package struct WatchRequest: Sendable {
  package var id: Int64
  package var range: KeyRange
  /// 0 to start with the next revision.
  package var startRevision: Int64
  package var wantsPrevious: Bool
  package var filtersPuts: Bool
  package var filtersDeletes: Bool
  package var filter: WatchFilter?

  package init(
    id: Int64, range: KeyRange, startRevision: Int64 = 0, wantsPrevious: Bool = false, filtersPuts: Bool = false,
    filtersDeletes: Bool = false, filter: WatchFilter? = nil
  ) {
    self.id = id
    self.range = range
    self.startRevision = startRevision
    self.wantsPrevious = wantsPrevious
    self.filtersPuts = filtersPuts
    self.filtersDeletes = filtersDeletes
    self.filter = filter
  }
}

/// Receives the output of a session's watches. All calls come on the session's event loop, in order.
package protocol WatchSink: AnyObject, Sendable {
  /// Events of complete revisions, ascending. `revision` is the keyspace's when they were read.
  func events(watch id: Int64, _ events: [KeyspaceEvent], revision: Int64)
  /// The watch has ended, because its start revision, or the revision that a slow watch had reached, is compacted.
  func compacted(watch id: Int64, compactRevision: Int64, revision: Int64)
  /// Answers `requestProgress`: every watch of the session has received all events up to `revision`.
  func progress(revision: Int64)
  /// Bytes handed over that the peer has not taken yet. Above a limit the session pauses, and continues from history
  /// later.
  var pendingBytes: Int { get }

  /// Events in an object that watches of the same range share, so that they are encoded only once.
  func tell(watch id: Int64, _ events: WatchedEvents)
  /// History below `revision` is being compacted. An idle watch that receives no progress notification now may be
  /// unable to resume later. Watches that are up to date have received all earlier events.
  func compactionBegan(at revision: Int64)
  /// The session has events but no room for them. Call `WatchSession.resume` when there is room; the session also
  /// checks by itself, but seldom.
  func notifyWhenDrained()
  /// Whether pending bytes count towards the budget that many streams share (`Limits.maxWatchBacklogBytesPerLoop`).
  /// Otherwise the stream has `Limits.maxWatchStreamBacklogBytes` to itself.
  var sharesBacklogBudget: Bool { get }
}

extension WatchSink {
  package func tell(watch id: Int64, _ events: WatchedEvents) {
    self.events(watch: id, events.events, revision: events.revision)
  }
  package func compactionBegan(at revision: Int64) {}
  package func notifyWhenDrained() {}
  package var sharesBacklogBudget: Bool { false }
}

/// A group of watches, bound to an event loop.
package protocol WatchSession: AnyObject {
  /// Starts a watch and returns the revision at which it starts. No event after that revision is missed.
  func create(_ request: WatchRequest) -> Int64
  func cancel(_ id: Int64)
  /// The sink's `progress` answers once every watch of the session is up to date.
  func requestProgress()
  /// The revision up to which a watch has received all events; nil while it lags.
  func toldThrough(_ id: Int64) -> Int64?
  /// The sink has drained: continue with the watches that were held back.
  func resume()
  func close()
}
