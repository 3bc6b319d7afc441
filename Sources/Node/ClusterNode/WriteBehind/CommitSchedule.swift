import Primitives

/// Decides when the engine commits next: soon enough to keep little in memory twice, and seldom enough that commits
/// take at most a fiftieth of the time, as long as they are short.
package struct CommitSchedule {
  /// Kinds of changes that have been applied but not committed, least urgent first.
  package enum Pending: Int, Comparable {
    case nothing
    /// The lease clock has advanced, and at most a few leases were renewed. The log has that too.
    case clockOnly
    case changes
    /// Memory or log have grown beyond the limits of write-behind.
    case urgent

    package static func < (left: Pending, right: Pending) -> Bool { left.rawValue < right.rawValue }
  }

  /// Changes of this size are a few pages of the state file.
  package static let fewBytes = 16 * 1_024
  /// Each commit rewrites the paths to its leaves and the list of free pages, however little has changed. No answer waits for it.
  package static let restMilliseconds: Int64 = 1_000
  /// The pause is this factor times the last commit's duration, but at most `maxRestMilliseconds`, so that one slow
  /// commit does not delay the next one for long. Changes that wait together share the pages that they rewrite.
  package static let restFactor: Int64 = 49
  package static let maxRestMilliseconds: Int64 = 10_000
  package static let clockOnlyMilliseconds: Int64 = 3_600_000
  package static let retryMilliseconds: Int64 = 1_000

  private var lastEnd: MonotonicTime
  private var lastDurationNanoseconds: Int64 = 0
  private var hasFailed = false

  package init(openedAt now: MonotonicTime) { lastEnd = now }

  /// nil when there is nothing to commit.
  package func nextStart(_ pending: Pending) -> MonotonicTime? {
    if hasFailed { return lastEnd.advanced(byMilliseconds: Self.retryMilliseconds) }
    switch pending {
    case .nothing: return nil
    case .clockOnly: return lastEnd.advanced(byMilliseconds: Self.clockOnlyMilliseconds)
    case .changes:
      let rest = min(
        max(Self.restMilliseconds * 1_000_000, Self.restFactor * lastDurationNanoseconds),
        Self.maxRestMilliseconds * 1_000_000)
      return MonotonicTime(nanoseconds: lastEnd.nanoseconds + rest)
    case .urgent: return lastEnd
    }
  }

  package mutating func noteCommit(from start: MonotonicTime, to end: MonotonicTime) {
    lastEnd = end
    lastDurationNanoseconds = end.nanoseconds - start.nanoseconds
    hasFailed = false
  }

  /// The disk was full: the same changes are tried again after a second.
  package mutating func noteFailure(at now: MonotonicTime) {
    lastEnd = now
    hasFailed = true
  }
}
