import DeliveryCore
import HostSupport
import InsightCore
import Primitives
import SidecarCore

/// What hooks and folders report to: a `Sidecar` on a store, or an `AttachedSidecar`.
package protocol HookTarget: AnyObject, Sendable {
  var caches: CacheTable { get }
  var metrics: SidecarMetrics { get }
  var ears: any HookEars { get }
  var ownReads: OwnReads { get }

  /// Performs requests to one cache concurrently. The results have the order of the requests.
  func perform(
    _ requests: [(key: Bytes, request: EntryRequest)], in cache: SidecarCache, hook: HookKind
  ) async -> [EntryResult]
  func note(_ lookups: Lookups, of cache: String)
}

extension HookTarget {
  /// Performs what a janitor has seen. Fails only if the store does not answer. A later comparison adopts what the store
  /// has refused at its quota.
  package func take(_ news: [JanitorNews], of cache: SidecarCache) async throws(SidecarStoreError) {
    try await take(news.filter { !$0.isFromKernel && !$0.isFromLog }, of: cache, hook: .comparison)
    try await take(news.filter(\.isFromLog), of: cache, hook: .tail)
    try await take(news.filter(\.isFromKernel), of: cache, hook: .kernel)
  }

  private func take(_ news: [JanitorNews], of cache: SidecarCache, hook: HookKind) async throws(SidecarStoreError) {
    let policy = cache.policy
    let requests = news.compactMap { news -> (key: Bytes, request: EntryRequest)? in
      guard policy.owns(news.key) else { return nil }
      return news.kind == .opened && ownReads.claims(cache.name, news.key, .hit) ? nil : (news.key, news.request)
    }
    if requests.isEmpty { return }
    for case .failure(let error) in await perform(requests, in: cache, hook: hook) {
      if case .unavailable = error { throw error }
      metrics.countLost(hook, 1)
    }
  }
}

extension Sidecar: HookTarget {
  package var ears: any HookEars { hearing }
  package var ownReads: OwnReads { actions.ownReads }

  package func note(_ lookups: Lookups, of cache: String) {
    guard lookups != Lookups(), let known = caches[cache] else { return }
    metrics.count(lookups, of: cache)
    known.insight.update { $0.note(lookups, at: $1) }
  }
}
