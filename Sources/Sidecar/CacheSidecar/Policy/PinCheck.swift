import DeliveryCore
import Keyspace
import Primitives
import SidecarCore

/// The entries that a caller may evict, by a request or by reporting that their blobs are deleted.
package enum EvictionRight: Hashable, Sendable {
  case all
  /// See `PinCheck.protected`.
  case unpinned
  case nothing

  /// The keys that the caller may not evict. `protected` finds those that pins protect.
  package func spared(
    among keys: [Bytes], protected: ([Bytes]) async throws(SidecarStoreError) -> Set<Bytes>
  ) async throws(SidecarStoreError) -> Set<Bytes> {
    switch self {
    case .all: []
    case .unpinned: try await protected(keys)
    case .nothing: Set(keys)
    }
  }
}

/// Finds the entries that a caller with a role must not evict.
package struct PinCheck: Sendable {
  let context: SidecarContext
  let rules: RulesKeeper

  package func spared(
    among keys: [Bytes], in cache: SidecarCache, from right: EvictionRight
  ) async throws(SidecarStoreError) -> Set<Bytes> {
    try await right.spared(among: keys) { keys async throws(SidecarStoreError) in
      try await protected(among: keys, in: cache)
    }
  }

  /// The keys that are pinned, or whose eviction would take a pinned entry along. It knows every pin that any sidecar has
  /// confirmed before the call.
  package func protected(among keys: [Bytes], in cache: SidecarCache) async throws(SidecarStoreError) -> Set<Bytes> {
    guard !keys.isEmpty else { return [] }
    let version = try await context.store.get([context.layout.rulesVersion(of: cache.name)])[0]
    if let version, version.modRevision > cache.rules.revision { try await rules.load() }
    let current = cache.rules
    guard current.hasPins, try await context.store.hasReferences(in: cache.name) else {
      return Set(keys.filter(current.isPinned))
    }
    let graph = try await context.referrerGraph(above: keys, in: cache, context.aging(of: cache))
    return Set(keys.filter { current.isPinned($0) || graph.referrers(of: $0).contains(where: current.isPinned) })
  }
}
