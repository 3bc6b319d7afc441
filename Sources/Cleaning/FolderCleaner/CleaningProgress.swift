import Synchronization

/// Lets the command see the work of all threads, and stop it between two entries.
package final class CleaningProgress: Sendable {
  package let entries = Atomic(0)
  private let stopped = Atomic(false)

  package init() {}

  package var isStopped: Bool { stopped.load(ordering: .relaxed) }

  /// A signal handler may call it.
  package func stop() { stopped.store(true, ordering: .relaxed) }
}
