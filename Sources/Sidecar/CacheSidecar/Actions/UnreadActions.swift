import Keyspace
import Primitives
import Synchronization

/// Tells the evictor whether it is known what all actions of a cache refer to (`refs=bazel`, `nix`). Any sidecar may be
/// reading them.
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

  /// Whether it is known which entries of this cache others refer to.
  func knowsNeeds(of cache: SidecarCache) async throws(SidecarStoreError) -> Bool {
    cache.policy.refs.readsFiles ? try await areRead(in: cache.name) : true
  }

  private func list(_ cache: String) async throws(SidecarStoreError) -> RangeResult {
    var query = RangeQuery(.prefix(context.layout.unreadActions(of: cache)), limit: Self.maxListed)
    query.keysOnly = true
    return try await context.store.range(query)
  }
}
