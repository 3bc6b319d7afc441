import Primitives

/// Decides when the leader compacts, and to which revision, by etcd's rules (`v3compactor`).
///
/// With a period, every member records the current revision at intervals of a tenth of the period (of an hour, if the
/// period is longer). So any leader knows the revision that was current one period ago. The first compaction comes one
/// period after the start. The next ones follow after one period or one hour, whichever is shorter. A compaction that
/// fails is tried again at the next record. With a number of revisions, the leader checks every five minutes.
package struct AutoCompactor: Sendable {
  package static let revisionIntervalMilliseconds: Int64 = 5 * 60_000
  static let longestPeriodMilliseconds: Int64 = 60 * 60_000
  /// Records per period, or per hour of a longer one.
  static let notesPerPeriod: Int64 = 10

  private let rule: AutoCompactionRule
  /// Time of the next call of `look`.
  package private(set) var nextLook: MonotonicTime
  /// The recorded revisions, oldest first. The first one was current one period ago. Used only with a period.
  private var noted: [Int64] = []
  private var lastSuccess: MonotonicTime
  private var isFirst = true
  /// The compaction that was requested last. The state shows whether it has succeeded.
  private var attempt: (revision: Int64, at: MonotonicTime)?

  package init(_ rule: AutoCompactionRule, at now: MonotonicTime) {
    self.rule = rule
    lastSuccess = now
    nextLook =
      switch rule {
      case .off: MonotonicTime(nanoseconds: .max)
      case .periodic: now
      case .revision: now.advanced(byMilliseconds: Self.revisionIntervalMilliseconds)
      }
  }

  /// Call it at `nextLook`; an earlier call has no effect.
  ///
  /// - Parameters:
  ///   - revision: the state's current revision.
  ///   - compacted: the revision to which the state is compacted.
  ///   - leads: whether this member may compact. Other members only record revisions.
  /// - Returns: the revision to compact to; nil if no compaction is due.
  package mutating func look(
    at now: MonotonicTime, revision: Int64, compacted: Int64, leads: Bool
  ) -> Int64? {
    guard now >= nextLook else { return nil }
    switch rule {
    case .off: return nil
    case .revision(let kept):
      nextLook = now.advanced(byMilliseconds: Self.revisionIntervalMilliseconds)
      let target = revision - kept
      return leads && target > max(compacted, 0) ? target : nil
    case .periodic(let period):
      nextLook = now.advanced(byMilliseconds: Self.noteInterval(period))
      defer { note(revision, period) }
      return leads ? periodicTarget(at: now, period: period, compacted: compacted) : nil
    }
  }

  private mutating func periodicTarget(at now: MonotonicTime, period: Int64, compacted: Int64) -> Int64? {
    if let attempt, compacted >= attempt.revision { lastSuccess = attempt.at }
    attempt = nil
    let wait = isFirst ? period : min(period, Self.longestPeriodMilliseconds)
    guard let target = noted.first, now >= lastSuccess.advanced(byMilliseconds: wait) else { return nil }
    isFirst = false
    guard target > compacted else {
      lastSuccess = now
      return nil
    }
    attempt = (target, now)
    return target
  }

  private mutating func note(_ revision: Int64, _ period: Int64) {
    noted.append(revision)
    if Int64(noted.count) > period / Self.noteInterval(period) + 1 { noted.removeFirst() }
  }

  private static func noteInterval(_ period: Int64) -> Int64 {
    max(1, min(period, longestPeriodMilliseconds) / notesPerPeriod)
  }
}
