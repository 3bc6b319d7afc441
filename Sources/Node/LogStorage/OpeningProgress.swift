import Synchronization

/// What the opening of a member's data is doing, and how far it is. The opening thread writes it, others read it.
package final class OpeningProgress: Sendable {
  package enum Step: Hashable, Sendable {
    case openingFolder
    /// Counts records.
    case readingState
    /// Counts bytes.
    case readingLog
    /// Creates and syncs files.
    case preparingLog
    /// Counts records. They are applied in few large steps.
    case applyingLog
  }

  package struct Snapshot: Hashable, Sendable {
    package var step = Step.openingFolder
    package var done: Int64 = 0
    /// 0 if it is not known.
    package var total: Int64 = 0
  }

  private let current = Mutex(Snapshot())

  /// Is told the number of keys before they are read, which may take all the memory that the process is allowed.
  package let expectKeys: @Sendable (Int64) -> Void

  package init(expectKeys: @escaping @Sendable (Int64) -> Void = { _ in }) { self.expectKeys = expectKeys }

  package var snapshot: Snapshot { current.withLock { $0 } }

  package func begin(_ step: Step, total: Int64 = 0) {
    current.withLock { $0 = Snapshot(step: step, done: 0, total: total) }
  }

  package func add(_ count: Int64) { current.withLock { $0.done += count } }
}
