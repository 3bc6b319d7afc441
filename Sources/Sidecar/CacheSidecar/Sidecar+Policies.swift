import HostSupport
import SidecarCore

extension Sidecar {
  /// Takes the policies of a changed configuration. Entries of known caches age by the new policy from now on, and new
  /// caches are served. Settings that were changed through the API still override the policies.
  ///
  /// After an error, the call may be repeated. Must not be called concurrently.
  package func take(_ policies: [CachePolicy]) async throws(SidecarStoreError) {
    try await refuseReferences(in: policies)
    var added: [String: SidecarCache] = [:]
    for policy in policies {
      if let cache = caches[policy.name] {
        cache.startPolicy = policy
        await insight.remember(cache)
      } else {
        let cache = caches.evenIfDropped(policy.name) ?? SidecarCache(policy: policy, clock: context.clock)
        cache.startPolicy = policy
        cache.take(CacheRules(policy: policy))
        try await hearing.open(cache)
        added[policy.name] = cache
      }
    }
    for cache in added.values { await insight.remember(cache) }
    let new: [String: SidecarCache] = added.filter { !$0.value.isDropped }
    if !new.isEmpty { caches.add(new) }
    for cache in added.values { cache.isDropped = false }
    context.clock.gate?.wake()
    try await rules.load()
    for cache in caches.values { cache.janitor?.wakeup.signal() }
    // `rules` only reports changed policies. A new cache may still have the policy with which it was created.
    if !added.isEmpty { roster.takePolicies() }
    try await takeBackEvictions()
  }

  /// Stops serving all other caches. Their entries, pins and overrides stay in the store, and no entry of them is evicted.
  package func dropCaches(except names: Set<String>) {
    let dropped: [SidecarCache] = caches.values.filter { !names.contains($0.name) }
    guard !dropped.isEmpty else { return }
    for cache in dropped {
      cache.isDropped = true
      cache.forgetAll()
      cache.limitTrouble.withLock { $0 = LimitTrouble() }
      metrics.setSizeAlarm(cache.name, false)
    }
    roster.takePolicies()
    context.clock.gate?.wake()
  }

  /// Cancels the evictions that the present TTLs would not have caused.
  func takeBackEvictions() async throws(SidecarStoreError) {
    for cache in caches.values { try await ttlChanges.takeBack(in: cache) }
  }

  /// Overrides settings of the cache's configured policy. `appliesNow`: a shorter TTL reaches the entries that exist, and
  /// the result says how.
  @discardableResult
  package func set(
    _ settings: [String: String], of cache: SidecarCache, appliesNow: Bool
  ) async throws(SidecarStoreError) -> TTLChanges.Effect? {
    defer { surveys.forget(cache.name) }
    try await rules.setPolicy(settings, of: cache)
    cache.janitor?.wakeup.signal()
    try await context.clock.repeating { () async throws(SidecarStoreError) in try await ttlChanges.takeBack(in: cache) }
    return appliesNow ? try await ttlChanges.shorten(in: cache) : nil
  }

  /// Refuses to divide a cache whose entries refer to each other: an entry that is used only through another one would
  /// expire on its node.
  func refuseReferences(in policies: some Sequence<CachePolicy>) async throws(SidecarStoreError) {
    for policy in policies {
      if let share = policy.share, try await context.store.hasReferences(in: policy.name) {
        throw .refused(
          "cache \"\(policy.name)\": share=\(share.text) is not possible, because entries of this cache refer to each other "
            + "(refs), and another node may have the other entry: keep the whole cache on one node")
      }
    }
  }
}
