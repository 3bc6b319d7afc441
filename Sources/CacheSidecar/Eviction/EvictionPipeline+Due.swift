import Primitives
import SidecarCore

/// Evicts the entries that wait on leases of their own (`DueEntries`).
extension EvictionPipeline {
  /// Whether many entries wait for their eviction, and not because of an emission rate.
  var isBehind: Bool { isBehindNow.load(ordering: .relaxed) }

  /// Evicts the entries whose lease is over, until cancelled.
  func takeAll(_ due: any DueEntries) async throws {
    while true {
      if try await !take(due) { try await due.wait() }
    }
  }

  /// Evicts some of the entries whose lease is over. Returns false if there were none.
  ///
  /// While many are due and nobody else needs the processors, the next batch is read during the commit of the one before.
  /// An entry that changes after it was read fails its guard, and is read again.
  func take(_ due: any DueEntries) async throws(SidecarStoreError) -> Bool {
    var batch = try await read(due, besides: [])
    if batch.entries.isEmpty { return false }
    while isBehind, !due.hasCallers, !Task.isCancelled {
      let leases = Set(batch.leases)
      async let next = readAhead(due, besides: leases)
      try await evict(batch.entries, due)
      batch = try await next.get()
    }
    try await evict(batch.entries, due)
    return true
  }

  private func read(_ due: any DueEntries, besides: Set<LeaseID>) async throws(SidecarStoreError) -> DueBatch {
    let limit = context.store.maxFollowers
    let batch = try await due.read(limit: limit, besides: besides, at: context.clock.monotonicMilliseconds())
    isBehindNow.store(batch.entries.count >= limit, ordering: .relaxed)
    return batch
  }

  /// `async let` does not keep the type of an error.
  private func readAhead(_ due: any DueEntries, besides: Set<LeaseID>) async -> Result<DueBatch, SidecarStoreError> {
    do { return .success(try await read(due, besides: besides)) } catch { return .failure(error) }
  }

  private func evict(_ entries: [StoredEntry], _ due: any DueEntries) async throws(SidecarStoreError) {
    let now = context.clock.monotonicMilliseconds()
    for (cache, entries) in Self.byCache(entries, \.entry) {
      if mayWait(cache) {
        var dated = entries
        if context.storesUse, let known = caches[cache] {
          try await context.store.date(&dated, by: context.aging(of: known))
        }
        try await due.release(dated)
        try await ended(entries.map { EndedEntry($0.entry, at: $0.endedAtMilliseconds ?? now) })
      } else {
        try await expire(entries, cache, areDistinct: true)
      }
    }
  }

  /// Whether entries of this cache may stay although their lease is over. On their leases, they would be in the way. The
  /// queue of a slow cache holds what is off its lease. A cache without a policy grants no leases, so what others refer to
  /// waits for the next scan.
  private func mayWait(_ name: String) -> Bool {
    guard let cache = caches[name] else { return true }
    return cache.policy.ownEmitRate != nil
  }
}
