import LogFormat

package typealias LogBase = LogFormat.LogBase
package typealias LogRecord = LogFormat.LogRecord
package typealias PersistentVote = LogFormat.PersistentVote

/// The result of recovery: the log after the base with which it was opened.
package struct RecoveredLog: Sendable {
  /// `commit` lies between the base's index and the last record's.
  package var vote: PersistentVote
  /// Ascending without gaps, from the base's index + 1.
  package var records: [LogRecord]
  /// Messages for the operator, such as a torn batch that was cut.
  package var warnings: [String] = []
}

/// One write request to the log thread. After a crash, either all of it is there or nothing. All queued requests are
/// written with one pwrite and one fdatasync.
package struct LogAppend: Sendable {
  /// nil when unchanged.
  package var vote: PersistentVote?
  /// Ascending without gaps. A first index at or below the last one replaces the log from there. It must be at most
  /// last + 1, and above the base.
  package var records: [LogRecord]
  /// Called on the log thread after the fsync.
  package var completion: @Sendable () -> Void

  package init(vote: PersistentVote? = nil, records: [LogRecord], completion: @escaping @Sendable () -> Void = {}) {
    self.vote = vote
    self.records = records
    self.completion = completion
  }
}
