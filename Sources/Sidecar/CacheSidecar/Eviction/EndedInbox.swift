import Primitives
import SidecarCore
import Synchronization

/// Passes ended entries from the watch to `EvictionDecider`. A decision takes several round trips to the store. The
/// watch continues to read during that time, and the next decision takes all entries that have ended since. A slow
/// store therefore delays an eviction by the length of one decision, however many entries end one by one.
package final class EndedInbox: Sendable {
  /// The watch pauses while more entries than this are undecided. After a pause, etcd reads all changes since, of all keys,
  /// and its writers wait.
  package static let maxWaiting = 200 * Limits.maxJournalChunkItems

  private let waiting = Mutex<[EndedEntry]>([])
  private let (arrivals, arrived) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
  private let (departures, departed) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

  private var hasRoom: Bool { waiting.withLock { $0.count <= Self.maxWaiting } }

  package init() {}

  /// Called by one task. Returns when there is room for more entries.
  package func add(_ entries: [EndedEntry]) async throws(CancellationError) {
    if entries.isEmpty { return }
    waiting.withLock { $0 += entries }
    arrived.yield()
    if hasRoom { return }
    for await _ in departures where hasRoom { return }
    throw CancellationError()
  }

  /// Called by one task. Passes on the entries that have arrived since the last call of `decide`, until the task is
  /// cancelled or `decide` fails.
  package func serve(_ decide: ([EndedEntry]) async throws -> Void) async throws {
    for await _ in arrivals {
      let entries = waiting.withLock { waiting in
        defer { waiting = [] }
        return waiting
      }
      departed.yield()
      if !entries.isEmpty { try await decide(entries) }
    }
    throw CancellationError()
  }
}
