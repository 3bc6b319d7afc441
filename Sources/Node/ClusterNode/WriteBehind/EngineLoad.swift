import Primitives
import StateStorage
import Synchronization

/// State of write-behind that the raft thread, the engine's thread and the metrics share: how many bytes are only in
/// memory and in the log, and whether a commit is wanted.
final class EngineLoad: Sendable {
  private let wanted = Atomic<Int>(CommitSchedule.Pending.nothing.rawValue)
  /// Bytes applied since the last cut.
  private let recentBytes = Atomic<Int>(0)
  /// Bytes cut but not committed yet.
  private let cutBytes = Atomic<Int>(0)
  private let coveredLogBytes = Atomic<Int64>(0)
  private let blocked = Atomic<Bool>(false)
  private let serving = Atomic<Bool>(false)
  private let lastSizes: Mutex<EngineSizes>

  /// Background work stops here, and leaves the last eighth of the room to callers.
  private static let maxBackgroundBytes = Limits.maxUncommittedBytes / 8 * 7

  init(sizes: EngineSizes) { lastSizes = Mutex(sizes) }

  // MARK: Read anywhere

  var uncommittedBytes: Int { recentBytes.load(ordering: .relaxed) + cutBytes.load(ordering: .relaxed) }
  /// Uncommitted bytes have reached their limit: no more proposals are accepted before the next commit.
  var isFull: Bool { uncommittedBytes >= Limits.maxUncommittedBytes }
  var isNearlyFull: Bool { uncommittedBytes >= Self.maxBackgroundBytes }
  /// The disk is full.
  var isBlocked: Bool { blocked.load(ordering: .relaxed) }
  /// Whether callers wait for the log, which shares the disk with a commit. When everything is full, they wait for the
  /// commit itself.
  var sharesDisk: Bool { serving.load(ordering: .relaxed) && !isFull }
  /// The time for which a commit should rest after a write, as a share of that write, to leave the disk to callers.
  /// It falls from 1 to 0 while the second half of the room for uncommitted changes fills up.
  var restShare: Double {
    guard serving.load(ordering: .relaxed) else { return 0 }
    let roomBytes = max(0, Self.maxBackgroundBytes - uncommittedBytes)
    return min(1, Double(roomBytes) / Double(Self.maxBackgroundBytes / 2))
  }
  var sizes: EngineSizes { lastSizes.withLock { $0 } }
  var pending: CommitSchedule.Pending { .init(rawValue: wanted.load(ordering: .acquiring))! }

  // MARK: Raft thread

  /// Returns true when the engine's thread has to be woken.
  func note(
    _ pending: CommitSchedule.Pending, recentBytes bytes: Int, appendedLogBytes: Int64, logLimitBytes: Int64
  ) -> Bool {
    recentBytes.store(bytes, ordering: .relaxed)
    let isUrgent =
      uncommittedBytes >= Limits.urgentCommitBytes
      || appendedLogBytes - coveredLogBytes.load(ordering: .relaxed) >= logLimitBytes
    let level = isUrgent && pending != .nothing ? CommitSchedule.Pending.urgent : pending
    guard level > self.pending else { return false }
    return wanted.exchange(level.rawValue, ordering: .acquiringAndReleasing) < level.rawValue
  }

  func note(isServingCallers isServing: Bool) { serving.store(isServing, ordering: .relaxed) }

  // MARK: Engine's thread

  /// Call right before a cut: changes that are applied later ask for a commit of their own.
  func beginCut() { wanted.store(CommitSchedule.Pending.nothing.rawValue, ordering: .releasing) }

  func noteCut(bytes: Int) {
    cutBytes.store(bytes, ordering: .relaxed)
    recentBytes.store(0, ordering: .relaxed)
  }

  func noteCommit(recentBytes bytes: Int, coveredLogBytes covered: Int64?, sizes: EngineSizes) {
    cutBytes.store(0, ordering: .relaxed)
    recentBytes.store(bytes, ordering: .relaxed)
    if let covered { coveredLogBytes.store(covered, ordering: .relaxed) }
    lastSizes.withLock { $0 = sizes }
  }

  func setBlocked(_ isBlocked: Bool) { blocked.store(isBlocked, ordering: .relaxed) }
}
