import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Tells the evictor whether it is known what all actions of a cache refer to (`refs=bazel`). Any sidecar may be reading
/// them.
final class UnreadActions: Sendable {
  private static let maxListed: Int64 = 1_000
  /// How long an eviction waits for actions that are being read.
  private static let patienceMilliseconds: Int64 = 2_000
  private static let pauseMilliseconds: Int64 = 50
  /// After a wait in vain, no eviction of the cache waits for this long.
  private static let discouragedMilliseconds: Int64 = 30_000

  private let context: SidecarContext
  private let discouragedUntil = Mutex<[String: Int64]>([:])

  init(context: SidecarContext) { self.context = context }

  /// Whether all actions that were registered before this call have been read. Waits a moment for those that are not.
  func areRead(in cache: String) async throws(SidecarStoreError) -> Bool {
    let begun = context.clock.monotonicMilliseconds()
    let mayWait = discouragedUntil.withLock { begun >= $0[cache] ?? .min }
    var page = try await list(cache)
    let revision = page.revision
    for _ in 0..<Self.patienceMilliseconds / Self.pauseMilliseconds {
      // The first key says that no other action is unread.
      guard page.records.first?.key == context.layout.unreadActions(of: cache), !page.more else { break }
      if !page.records.dropFirst().contains(where: { $0.modRevision <= revision }) { return true }
      guard mayWait else { return false }
      do { try await context.clock.sleep(Self.pauseMilliseconds) } catch { return false }
      page = try await list(cache)
    }
    discouragedUntil.withLock { $0[cache] = context.clock.monotonicMilliseconds() + Self.discouragedMilliseconds }
    return false
  }

  private func list(_ cache: String) async throws(SidecarStoreError) -> RangeResult {
    var query = RangeQuery(.prefix(context.layout.unreadActions(of: cache)), limit: Self.maxListed)
    query.keysOnly = true
    return try await context.store.range(query)
  }
}

/// Blobs that actions may need.
extension EvictionPipeline {
  private static let minHoldMilliseconds: Int64 = 1_000

  /// Whether it is known which entries of this cache others refer to.
  func knowsNeeds(of cache: SidecarCache) async throws(SidecarStoreError) -> Bool {
    guard cache.policy.refs == .bazel else { return true }
    return try await actions.areRead(in: cache.name)
  }

  /// Holds blobs of Bazel for a while if it is not known which of them the actions need. Returns the entries that may go.
  func keepNeeded(_ entries: [StoredEntry], _ name: String) async throws(SidecarStoreError) -> [StoredEntry] {
    guard let cache = caches[name], entries.contains(where: { BazelKey($0.entry.key) == nil }),
      try await !knowsNeeds(of: cache)
    else { return entries }
    let planner = try await context.planner(of: cache)
    let time = max(planner.policy.windowMilliseconds, Self.minHoldMilliseconds)
    var (due, holds): ([StoredEntry], [EntryChange]) = ([], [])
    for stored in entries {
      if let record = stored.record, BazelKey(stored.entry.key) == nil {
        holds.append(planner.planHold(stored, record, forMilliseconds: time, newLease: FreshLease.pick()))
      } else {
        due.append(stored)
      }
    }
    // A conflict means that a hit has renewed the entry.
    context.reportKept(holds, try await context.store.commit(holds.map(Transition.init)))
    context.metrics.countHeld(holds.count)
    return due
  }
}
