import HostSupport
import Primitives
import SidecarCore
import Synchronization

/// The ended entries of caches with an emission rate.
final class EmissionQueues: Sendable {
  private static let intervalMilliseconds: Int64 = 50
  private static let patienceMilliseconds: Int64 = 60_000

  private let context: SidecarContext
  private let queues = Mutex<[String: EmissionQueue]>([:])
  /// Rung when entries have joined a queue.
  private let arrivals = Bell()

  init(context: SidecarContext) { self.context = context }

  func clear() {
    let cleared = queues.withLock { queues in
      defer { queues = [:] }
      return queues.keys
    }
    for cache in cleared { context.metrics.setWaiting(cache, 0) }
  }

  func offer(_ entries: [EndedEntry], of cache: String, rate: Int64, at now: Int64) {
    queues.withLock { $0[cache, default: EmissionQueue(rate: rate, now: now)].offer(entries) }
    arrivals.ring()
  }

  /// Returns when entries may be due. Usually there is no queue, so nothing has to be woken up. Called by one task.
  func wait() async throws {
    while queues.withLock({ $0.values.allSatisfy { $0.count == 0 } }) {
      await arrivals.wait(atMostMilliseconds: Self.patienceMilliseconds, on: context.clock)
      try Task.checkCancellation()
    }
    try await context.clock.pause(Self.intervalMilliseconds)
  }

  /// The entries whose turn it is, by cache.
  func takeDue(at now: Int64) -> [(String, [EndedEntry])] {
    queues.withLock { queues in
      queues.keys.sorted().compactMap { cache in
        let rate = context.caches[cache]?.policy.ownEmitRate
        guard let due = queues[cache]?.take(rate: rate, limit: Limits.maxJournalChunkItems, now: now) else {
          return nil
        }
        context.metrics.setWaiting(cache, queues[cache]?.count ?? 0)
        return due.isEmpty ? nil : (cache, due)
      }
    }
  }

  /// Returns true once after a queue has overflowed.
  func takeOverflow() -> Bool {
    queues.withLock { queues in queues.keys.contains { queues[$0]?.takeOverflow() ?? false } }
  }
}
