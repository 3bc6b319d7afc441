import DeliveryCore

/// Where the blobs of a cache lie, as far as the names of its subscribers tell. That includes the janitors that are away.
package struct CacheRoots {
  private(set) var janitorCount = 0
  private var attachedCount = 0
  private var hasOtherSubscribers = false

  /// The janitors of attached roots have the sidecar's name after this.
  package static func prefixOfAttachedJanitors(of cache: String) -> String { "janitor-\(cache)@" }

  init(of cache: String, _ roster: SubscriberRoster) {
    let prefix = Self.prefixOfAttachedJanitors(of: cache)
    for name in roster.directory.waiters(for: .max, cache: cache) where !name.hasSuffix("-dry-run") {
      if name.hasPrefix("janitor-") { janitorCount += 1 } else { hasOtherSubscribers = true }
      if name.hasPrefix(prefix) { attachedCount += 1 }
    }
  }

  /// Whether only attached machines have the blobs. A subscriber beside a single root may be a cache server with blobs
  /// of its own. That root reports its deletions, so the cluster's sum stays below the limit anyway.
  var areAllAttached: Bool {
    let hasOnlyAttachedJanitors = attachedCount > 0 && attachedCount == janitorCount
    return hasOnlyAttachedJanitors && (attachedCount > 1 || !hasOtherSubscribers)
  }
}
