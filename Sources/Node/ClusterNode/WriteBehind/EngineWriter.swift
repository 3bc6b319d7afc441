import DequeModule
import LogStorage
import Logging
import NodeCore
import Primitives
import ServerMetrics
import StateMachine
import StateStorage
import Synchronization

/// The engine's thread: stores the applied state after the log has made it durable (write-behind), and tells the raft
/// thread which part of the log is still needed.
///
/// A full disk costs only memory and log: the same changes are tried again every second, and the log covers them. Any
/// other failure stops the process.
final class EngineWriter: Sendable {
  private enum Order: Sendable {
    case look
    case defragment(@Sendable (StorageError?) -> Void)
    case install(ReceivedState, installed: @Sendable () -> Void)
    case stop(@Sendable () -> Void)
  }

  /// Changes that are being written to the disk.
  private struct Cut {
    var changes: StateChanges
    var bytes: Int
    var appendedLogBytes: Int64
  }

  /// State that only the thread uses.
  private struct Progress {
    var schedule: CommitSchedule
    /// The cut that failed because the disk was full, and the error.
    var unfinished: (cut: Cut, failure: StorageError)?
    var committed: LogBase
    /// When to look for memory that is no longer needed; nil if there is none.
    var releaseStart: MonotonicTime?
    var hasCommittedSinceRelease: Bool = false
    /// Large commits have taken memory that the threads have not given back yet.
    var isInBurst = false
    var stopped: (@Sendable () -> Void)?
  }

  let load: EngineLoad
  /// Seconds of each commit, with `MetricHistogram.diskBounds`.
  let durations = MetricHistogram(upperBounds: MetricHistogram.diskBounds)
  let engine: any StateStore
  private let applied: AppliedState
  private let auth: AuthGate
  private let log: WriteAheadLog
  private let quota: SpaceQuota
  private let logLimitBytes: Int64
  private let inbox: Mailbox<NodeEvent>
  private let logger: Logger
  private let orders = Mailbox<Order>()
  private let thread = Mutex<DedicatedThread?>(nil)

  init(
    engine: any StateStore, applied: AppliedState, auth: AuthGate, log: WriteAheadLog, quota: SpaceQuota,
    logLimitBytes: Int64, inbox: Mailbox<NodeEvent>, logger: Logger
  ) {
    self.engine = engine
    self.applied = applied
    self.auth = auth
    self.log = log
    self.quota = quota
    self.logLimitBytes = logLimitBytes
    self.inbox = inbox
    self.logger = logger
    load = EngineLoad(sizes: engine.sizes)
  }

  /// The thread sleeps this long when nothing is due; an order wakes it.
  private static let idleMilliseconds: Int64 = 3_600_000
  /// The memory of a large commit is given back when none has followed for so long.
  private static let releaseMilliseconds: Int64 = 2_000
  /// So many uncommitted changes will need memory again.
  private static let largeCommitBytes = Limits.commitAfterBytes / 8
  /// The thread's work is not urgent, because no answer waits for it.
  private static let niceness: Int32 = 5

  func start() {
    thread.withLock { $0 = DedicatedThread(name: "engine", niceness: Self.niceness) { [self] in run() } }
  }

  /// Called by the raft thread after it has applied something. `recentBytes` is the current
  /// `StateMachine.uncommittedBytes`.
  func note(_ pending: CommitSchedule.Pending, recentBytes: Int) {
    let isNews = load.note(
      pending, recentBytes: recentBytes, appendedLogBytes: log.appendedBytes, logLimitBytes: logLimitBytes)
    if isNews { orders.post(.look) }
  }

  /// Callable from any thread. `completion` runs on the engine's thread.
  func defragment(_ completion: @escaping @Sendable (StorageError?) -> Void) { orders.post(.defragment(completion)) }

  /// Called by the raft thread: replaces this member's state, in memory and on disk, by one that another member has
  /// sent, and waits until that is done. The new state contains everything that was applied but not stored.
  func install(_ state: ReceivedState) {
    let done = Latch()
    // No caller is served meanwhile, so a commit that is under way need not rest.
    load.note(isServingCallers: false)
    orders.post(.install(state, installed: { done.come() }))
    done.wait()
  }

  /// Commits the remaining changes and ends the thread. Call it after the last change has been applied.
  func stop() async {
    load.note(isServingCallers: false)
    await withCheckedContinuation { done in orders.post(.stop { done.resume() }) }
    thread.withLock { $0.take() }?.join()
  }

  // MARK: The thread

  private func run() {
    let base = applied.withLock { LogBase(index: $0.machine.appliedIndex, term: $0.machine.appliedTerm) }
    var progress = Progress(schedule: CommitSchedule(openedAt: .now), committed: base)
    var taken: Deque<Order> = []
    while progress.stopped == nil {
      let idleEnd = MonotonicTime.now.advanced(byMilliseconds: Self.idleMilliseconds)
      let wake = min(progress.schedule.nextStart(load.pending) ?? idleEnd, progress.releaseStart ?? idleEnd)
      taken = orders.takeAll(until: wake, spare: taken)
      while let order = taken.popFirst() { carryOut(order, &progress) }
      if let due = progress.schedule.nextStart(load.pending), due <= .now { commit(&progress) }
      if let due = progress.releaseStart, due <= .now { releaseMemory(&progress) }
    }
    finish(progress)
  }

  private func carryOut(_ order: Order, _ progress: inout Progress) {
    switch order {
    case .look: break
    case .defragment(let completion): completion(defragment(&progress))
    case .install(let state, let installed):
      install(state, &progress)
      installed()
    case .stop(let done): progress.stopped = done
    }
  }

  private func commit(_ progress: inout Progress) {
    let start = MonotonicTime.now
    let cut = progress.unfinished?.cut ?? takeCut()
    do throws(StorageError) {
      // The log shares the disk, so the commit's pages reach it in small steps while callers wait for the log. The
      // steps cover the whole file, which is too much work for a few pages.
      let isLarge = cut.bytes > CommitSchedule.fewBytes
      let sync = StepwiseSync(while: { [load] in isLarge && load.sharesDisk }, restShare: { [load] in load.restShare })
      let commit = try sync.during { () throws(StorageError) in try engine.commit(cut.changes) }
      rebase(onto: commit, coveredLogBytes: cut.appendedLogBytes)
      progress.unfinished = nil
      progress.committed = LogBase(index: commit.appliedIndex, term: commit.appliedTerm)
      let end = MonotonicTime.now
      progress.schedule.noteCommit(from: start, to: end)
      progress.hasCommittedSinceRelease = true
      progress.releaseStart = progress.releaseStart ?? end.advanced(byMilliseconds: Self.releaseMilliseconds)
      durations.observe(nanoseconds: end.nanoseconds - start.nanoseconds)
      if load.isBlocked { logger.warning("the state is stored again: the disk has free space") }
      load.setBlocked(false)
      inbox.post(.engineCommitted(progress.committed, logBytes: cut.appendedLogBytes))
    } catch {
      guard error.isOutOfSpace else { stopProcess(error) }
      progress.unfinished = (cut, error)
      progress.schedule.noteFailure(at: .now)
      if !load.isBlocked {
        logger.warning(
          """
          the state cannot be stored: \(error); writes are kept in the write-ahead log, and the node retries every \
          second
          """
        )
      }
      load.setBlocked(true)
      // Callers that wait for room learn that there will be none soon.
      inbox.post(.engineBlocked)
    }
  }

  private func releaseMemory(_ progress: inout Progress) {
    // Large commits are up to ten seconds apart, and only the next one shows whether the memory is still needed.
    let hasCommitted: Bool = exchange(&progress.hasCommittedSinceRelease, with: false)
    let awaitsCommit: Bool = progress.isInBurst && !hasCommitted && load.pending >= .changes
    let mayFindMore = awaitsCommit || load.uncommittedBytes >= Self.largeCommitBytes || engine.releaseMemory()
    progress.releaseStart = mayFindMore ? MonotonicTime.now.advanced(byMilliseconds: Self.releaseMilliseconds) : nil
    let wasInBurst = exchange(&progress.isInBurst, with: mayFindMore)
    if wasInBurst, !mayFindMore { inbox.post(.burstEnded) }
  }

  private func takeCut() -> Cut {
    let appendedLogBytes = log.appendedBytes
    load.beginCut()
    let (changes, bytes) = applied.withLock { contents in
      let bytes = contents.machine.uncommittedBytes
      return (contents.machine.cut(), bytes)
    }
    load.noteCut(bytes: bytes)
    return Cut(changes: changes, bytes: bytes, appendedLogBytes: appendedLogBytes)
  }

  /// Unneeded memory leaves the lock with the result and is freed here, so that no reader or writer waits for that.
  private func rebase(onto commit: EngineCommit, coveredLogBytes: Int64?) {
    let (discarded, recentBytes) = applied.withLock { contents in
      let discarded = contents.machine.rebase(
        onto: commit.archive, below: commit.belowOrdinal, archivedBytes: commit.archivedBytes)
      // Removed data counts towards the quota until the engine has deleted it.
      quota.note(usedBytes: contents.machine.quotaBytes)
      return (discarded, contents.machine.uncommittedBytes)
    }
    load.noteCommit(recentBytes: recentBytes, coveredLogBytes: coveredLogBytes, sizes: engine.sizes)
    withExtendedLifetime(discarded) {}
  }

  private func install(_ state: ReceivedState, _ progress: inout Progress) {
    let commit: EngineCommit
    do throws(StorageError) { commit = try engine.install(state.prepared) } catch { stopProcess(error) }
    load.beginCut()
    let replaced = applied.withLock { contents in
      let revision = contents.machine.keyspace.revision
      let replaced = contents.machine
      contents.machine = state.machine
      // Publish the users before the lock is released: no request may read the new state with the old permissions.
      auth.publish(contents.machine.auth)
      contents.watches.skipped(after: revision)
      quota.note(usedBytes: contents.machine.quotaBytes)
      return replaced
    }
    load.noteCommit(recentBytes: 0, coveredLogBytes: log.appendedBytes, sizes: engine.sizes)
    progress.unfinished = nil
    progress.committed = LogBase(index: commit.appliedIndex, term: commit.appliedTerm)
    // The old state is freed here, outside the lock.
    withExtendedLifetime(replaced) {}
  }

  private func defragment(_ progress: inout Progress) -> StorageError? {
    // The engine rebuilds what it has committed. So finish the compaction first, and commit what is not stored yet.
    while applied.withLock({ $0.machine.advanceCompaction(maxKeys: UpkeepSchedule.compactedKeysPerStep) }) {}
    let hasUncut = applied.withLock { $0.machine.uncommittedBytes > 0 }
    if progress.unfinished != nil || hasUncut { commit(&progress) }
    if let failure = progress.unfinished?.failure { return failure }
    let start = MonotonicTime.now
    do throws(StorageError) {
      rebase(onto: try engine.defragment(), coveredLogBytes: nil)
    } catch {
      // The old file is still in place after any failure.
      logger.warning("defragmentation failed: \(error)")
      return error
    }
    let sizes = load.sizes
    logger.info(
      "defragmented",
      metadata: [
        "milliseconds": "\((MonotonicTime.now.nanoseconds - start.nanoseconds) / 1_000_000)",
        "bytes": "\(sizes.fileBytes)",
      ])
    return nil
  }

  /// Commits once more, so that the next start has less log to replay.
  private func finish(_ progress: Progress) {
    var progress = progress
    let appliedIndex = applied.withLock { $0.machine.appliedIndex }
    if progress.unfinished != nil { commit(&progress) }
    if progress.unfinished == nil, appliedIndex > progress.committed.index || load.pending > .nothing {
      commit(&progress)
    }
    engine.close()
    progress.stopped?()
  }
}

extension MetricHistogram {
  /// etcd's buckets for disk latencies, in seconds: 0.001 · 2^n.
  static let diskBounds = exponentialBounds(from: 0.001, factor: 2, count: 14)
}
