import NodeCore
import Primitives
import Raft
import ServerMetrics
import Synchronization

/// The raft thread's status: written once a turn, readable from any thread.
package final class PublishedStatus: Sendable {
  struct Snapshot: Sendable {
    var term: Term = 0
    var leader: NodeID = 0
    var isLeader = false
    var lastIndex: LogIndex = 0
    var commitIndex: LogIndex = 0
    var clock = LeaderClock()
    /// This member is the only voter, leads and is ready: reads of the applied state are linearizable without a round.
    var readsNeedNoRound = false
    var leaderChanges = 0
    var appliedEntries = 0
    var expiredLeases = 0
    /// Proposals that are not answered yet.
    var pendingProposals = 0
    /// See `NodeHandle.backgroundUnits`.
    var backgroundUnits = BackgroundPace.minUnits
    var isServingCallers = false
    /// Batches that took longer to apply than etcd's limit for a slow apply.
    var slowApplies = 0
    /// Read-index requests that the leader did not answer in time.
    var slowReadIndexes = 0
    /// Read-index requests that failed.
    var failedReadIndexes = 0
    var lateHeartbeats = 0
    var busyRatio = 0.0
  }

  private static let slowApplyNanoseconds: Int64 = 100_000_000

  private let current = Mutex(Snapshot())
  private let observer = Mutex<(@Sendable () -> Void)?>(nil)
  private let corrupt = Atomic<Bool>(false)
  private let learner = Atomic<Bool>(false)
  /// Delay of each expiry batch: seconds from the deadline of its latest lease to its proposal.
  let expiryLag = MetricHistogram(upperBounds: MetricHistogram.lagBounds)

  package init() {}

  func update(_ core: borrowing MemberCore, pending: Int, at now: MonotonicTime) {
    let leader = core.raft.leader ?? 0
    let isLeader = core.isLeader
    let alone = core.isReady && core.raft.isAlone
    let backgroundUnits = core.proposalUnits(at: now)
    let isServingCallers = core.isServingCallers(at: now)
    let (term, lastIndex, commitIndex, clock) = (core.raft.term, core.raft.lastIndex, core.raft.commitIndex, core.clock)
    current.withLock { status in
      if leader != status.leader, leader != 0 { status.leaderChanges += 1 }
      status.term = term
      status.leader = leader
      status.isLeader = isLeader
      status.lastIndex = lastIndex
      status.commitIndex = commitIndex
      status.clock = clock
      status.readsNeedNoRound = alone
      status.pendingProposals = pending
      status.backgroundUnits = backgroundUnits
      status.isServingCallers = isServingCallers
      status.slowReadIndexes = core.repeatedReadQuestions
      status.lateHeartbeats = core.raft.lateHeartbeats
    }
  }

  func observe(applied entries: Int, from start: MonotonicTime, to end: MonotonicTime) {
    let isSlow = end.nanoseconds - start.nanoseconds > Self.slowApplyNanoseconds
    current.withLock { status in
      status.appliedEntries += entries
      if isSlow { status.slowApplies += 1 }
    }
  }

  func observe(expiryBatch leases: Int, lagMilliseconds: Int64) {
    current.withLock { $0.expiredLeases += leases }
    expiryLag.observe(Double(lagMilliseconds) / 1_000)
  }

  /// The raft thread calls `action` after it has applied anything but renewals and the clock. It must not block.
  package func onChange(_ action: @escaping @Sendable () -> Void) { observer.withLock { $0 = action } }

  func noteChange() { observer.withLock { $0?() } }

  func noteFailedReadIndex() { current.withLock { $0.failedReadIndexes += 1 } }

  func note(isLearner: Bool) { learner.store(isLearner, ordering: .releasing) }

  var isLearner: Bool { learner.load(ordering: .acquiring) }

  /// Records that this member's state differs from the cluster's.
  func noteCorruption() { corrupt.store(true, ordering: .releasing) }

  var isCorrupt: Bool { corrupt.load(ordering: .acquiring) }

  func observe(busyRatio: Double) {
    current.withLock { $0.busyRatio = busyRatio }
  }

  var snapshot: Snapshot { current.withLock { $0 } }

  package var counters: (isLeader: Bool, leaderChanges: Int, committed: UInt64, appliedEntries: Int, expiredLeases: Int)
  {
    let now = snapshot
    return (now.isLeader, now.leaderChanges, now.commitIndex, now.appliedEntries, now.expiredLeases)
  }

  var term: Term { current.withLock { $0.term } }
  var readsNeedNoRound: Bool { current.withLock { $0.readsNeedNoRound } }
}

extension MetricHistogram {
  /// Buckets in seconds, from one tick of the lease timer to a long outage.
  static let lagBounds = exponentialBounds(from: 0.1, factor: 2, count: 12)
}
