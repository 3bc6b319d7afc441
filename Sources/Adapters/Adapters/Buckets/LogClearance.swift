import AdapterCore
import HostSupport
import Janitors
import Primitives
import Synchronization

/// What a janitor must know of the access log before it deletes.
final class LogClearance: Sendable {
  /// The wall time up to which the sidecar has all uses that the log has delivered.
  let readAtMilliseconds = Atomic<Int64>(0)
  private let layout: JanitorLayout
  private let place: BucketPlace
  private let index: @Sendable () -> IndexClient

  init(layout: JanitorLayout, place: BucketPlace, index: @escaping @Sendable () -> IndexClient) {
    (self.layout, self.place, self.index) = (layout, place, index)
  }

  /// Nil if the object does not belong to an entry.
  func key(of object: Bytes) -> Bytes? {
    let components = place.components(of: object)
    guard !layout.needsFileHeads, let key = layout.key(of: components, head: { [] }),
      (1...Limits.maxCacheKeyBytes).contains(key.count)
    else { return nil }
    return key
  }

  /// The objects whose entries are live. A use in the log cancels an eviction, and the cancel may still be under way.
  func living(among objects: [Bytes]) async throws(IndexClient.Failure) -> Set<Bytes> {
    let named = Dictionary(objects.compactMap { object in key(of: object).map { ($0, object) } }) { first, _ in first }
    return Set(try await index().answer(to: .living(Array(named.keys))).entries.compactMap { named[$0.key] })
  }
}
