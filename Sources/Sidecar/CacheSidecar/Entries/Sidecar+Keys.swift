import Primitives
import SidecarCore

extension Sidecar {
  /// Whether a janitor takes the cache's keys for paths.
  package func hasPathsAsKeys(_ cache: SidecarCache) -> Bool {
    cache.janitor != nil || janitors.roots(of: cache).hasRoots
  }

  /// The keys that have an entry, live or not.
  package func registered(among keys: [Bytes], in cache: SidecarCache) async throws(SidecarStoreError) -> Set<Bytes> {
    var known: Set<Bytes> = []
    for part in keys.parts(of: RequestBatcher.maxBatch) {
      let records = try await context.store.get(part.map { context.layout.record(cache.entry($0)) })
      for (key, record) in zip(part, records) where record != nil { known.insert(key) }
    }
    return known
  }
}
