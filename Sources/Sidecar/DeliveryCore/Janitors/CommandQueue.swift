import DequeModule
import Primitives

/// The evictions that wait for the command of `janitor --exec`.
///
/// A batch that fails is tried again after the others, with a growing pause. The batches then become smaller, so that one key
/// that always fails holds up no other.
package struct CommandQueue: Sendable {
  package struct Job: Hashable, Sendable {
    package var sequence: UInt64
    package var key: Bytes
    /// The eviction, if the event `sequence` is its cancel. See `DeletionOrder`.
    var cancelledSequence: UInt64?
    package var failures = 0
    var notBeforeMilliseconds = Int64.min
    var isCancelled = false
  }

  package static let maxBatch = 1_000
  private static let backoff = Backoff(firstMilliseconds: 250, longestMilliseconds: 60_000)

  private var waiting: Deque<Job> = []
  package private(set) var running: [Job] = []
  /// Failures in a row. They slow all jobs down, because the store may be away.
  private var failures = 0
  private var notBeforeMilliseconds = Int64.min

  package init() {}

  package var isEmpty: Bool { running.isEmpty && waiting.isEmpty }
  package var sequences: [UInt64] { (running + waiting).map(\.sequence) }

  package mutating func add(_ sequence: UInt64, _ key: Bytes, cancelling cancelledSequence: UInt64? = nil) {
    guard !running.contains(where: { $0.sequence == sequence }), !waiting.contains(where: { $0.sequence == sequence })
    else { return }
    waiting.append(Job(sequence: sequence, key: key, cancelledSequence: cancelledSequence))
  }

  /// No further command gets this eviction.
  package mutating func cancel(_ sequence: UInt64) {
    waiting.removeAll { $0.sequence == sequence }
    if let place = running.firstIndex(where: { $0.sequence == sequence }) { running[place].isCancelled = true }
  }

  /// Takes the cancelled jobs out of a batch whose command has not started yet.
  package mutating func dropCancelled() { running.removeAll(where: \.isCancelled) }

  /// Called when a connection begins: the sidecar sends again what is still due.
  package mutating func dropWaiting() { waiting = [] }

  /// Returns the keys for the next command; nil if there are none, or if it is too early.
  package mutating func begin(at now: Int64) -> [Bytes]? {
    guard running.isEmpty, now >= notBeforeMilliseconds else { return nil }
    let ready = waiting.filter { $0.notBeforeMilliseconds <= now }
    guard let fewest = ready.map(\.failures).min() else { return nil }
    let alike = ready.filter { $0.failures == fewest }
    running = Array(alike.prefix(fewest == 0 ? Self.maxBatch : (alike.count + 1) / 2))
    let taken = Set(running.map(\.sequence))
    waiting.removeAll { taken.contains($0.sequence) }
    return running.map(\.key)
  }

  /// Ends the running batch, and returns the events that are done.
  package mutating func end(hasSucceeded: Bool, at now: Int64) -> [UInt64] {
    defer { running = [] }
    if hasSucceeded {
      failures = 0
      return running.compactMap(\.cancelledSequence) + running.map(\.sequence)
    }
    // A key that has failed alone says nothing new about the store.
    if running.count > 1 || running.first?.failures == 0 { failures += 1 }
    notBeforeMilliseconds = now + Self.backoff.milliseconds(after: max(0, failures - 1) / 2)
    for var job in running where !job.isCancelled {
      job.notBeforeMilliseconds = running.count == 1 ? now + Self.backoff.milliseconds(after: job.failures) : now
      job.failures += 1
      waiting.append(job)
    }
    return []
  }
}
