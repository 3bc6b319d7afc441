import Primitives

/// The janitor's reports and questions to the sidecar, and the times at which it sent them, on a monotonic clock.
package struct JanitorConversation {
  /// The time between two reports on the directory and the disk.
  package static let reportMilliseconds: Int64 = 2_000
  /// The time between two questions for live entries.
  package static let questionMilliseconds: Int64 = 1_000
  /// The same while no eviction waits for the answer.
  package static let idleQuestionMilliseconds: Int64 = 4_000
  /// The time between two extensions of waiting events. It is shorter than `ackwait` (a minute), so that they are not
  /// delivered again.
  package static let prolongMilliseconds: Int64 = 20_000
  package static let reminderMilliseconds: Int64 = 3_600_000
  /// The number of live entries whose files are looked for at a time.
  package static let sampleSize = 16

  package var isSubscribed = false
  /// Parked evictions are requested once in each run, because the flags may have changed.
  package var hasCalledBack = false
  package var toldAt: Int64?
  package var askedAt: Int64?
  package var prolongedAt: Int64?
  package var explainedAt: Int64?
  package var lookedAgainAt: Int64?
  /// When the sidecar was last asked about hits on what is in the trash.
  package var askedForHitsAt: Int64?
  /// A live entry whose file was not found.
  package var missingKey: Bytes?
  /// The number of reports without a question that have not been answered yet.
  package var plainAnswersDue = 0
  package var reportsSinceEvent = 0

  package init() {}

  /// A subscription has begun.
  package mutating func begin(_ reply: inout JanitorReply) {
    if !hasCalledBack { reply.line { $0.member("op", "kick") } }
    (isSubscribed, hasCalledBack, toldAt, askedAt, plainAnswersDue) = (true, true, nil, nil, 0)
  }

  package func isDue(_ last: Int64?, _ interval: Int64, at now: Int64) -> Bool {
    last.map { now - $0 >= interval } ?? true
  }
}
