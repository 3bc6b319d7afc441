import SidecarCore

/// One sidecar's information about the hit reports of a cache. Times are durations up to now.
package struct HearingAccount {
  package var ears: [String: HookEar] = [:]
  /// The time since a program last reported a use over the HTTP API.
  package var toldMilliseconds: Int64?
  /// The time since the last report to any sidecar; nil if there has never been one.
  package var heardMilliseconds: Int64?
  /// See `UnreportedBlobs.count(under:)`.
  package var unreportedBlobs: Int64 = 0
  /// The other sidecars, by name.
  package var others: [String: CacheHearing.Presence] = [:]
  /// For how long certainly no other sidecar has changed entries.
  var aloneMilliseconds: Int64 = 0

  /// Whether other sidecars use the same store. Their renewals show only in a count or a walk.
  package var hasCompany: Bool {
    others.contains { !AttachedHearing.isAttached($0.key) && [.hears, .deaf].contains($0.value) }
  }
}

extension SidecarMetrics.Values {
  private func uses(of cache: SidecarCache) -> [SidecarMetrics.HitLabels: UInt64] {
    hits.merging(withoutUse, uniquingKeysWith: -).filter { $0.key.cache == cache.name }
  }

  /// The number of reports so far, by any hook. Those for other shares count as well: the cache is in use.
  func reportCount(of cache: SidecarCache) -> UInt64 {
    let own = uses(of: cache).values.reduce(cache.coalescedCount &+ vetoes[cache.name, default: 0], &+)
    return lines.reduce(own) { $1.key.cache == cache.name ? $0 &+ $1.value.elsewhere : $0 }
  }

  /// The number of entries that listings, imports and scans have added.
  func adoptedCount(of cache: SidecarCache) -> UInt64 {
    let registered = withoutUse.filter { $0.key.cache == cache.name && $0.key.outcome == EntryOutcome.registered.label }
    return registered.values.reduce(0, &+)
  }

  /// The number of uses that programs have reported over the HTTP API or by a veto.
  func toldCount(of cache: SidecarCache) -> UInt64 {
    var told = vetoes[cache.name, default: 0]
    // A single call that is coalesced is counted only in its shard.
    var coalesced: UInt64 = 0
    for (labels, count) in uses(of: cache) where labels.hook != .attached {
      if labels.outcome == EntryOutcome.coalesced.label { coalesced += count }
      if !labels.hook.isObserver { told += count }
    }
    return told + max(cache.coalescedCount, coalesced) - coalesced
  }
}
