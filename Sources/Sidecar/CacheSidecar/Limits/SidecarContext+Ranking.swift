import SidecarCore
import Synchronization

extension SidecarContext {
  /// A `walk` for a limit on space. The idle time of each entry includes the hits that other members have coalesced, and the
  /// uses of all entries that need it.
  package func walkByUse(_ cache: SidecarCache, isPatient: Bool = false, _ body: (AgedEntry) -> Void)
    async throws(SidecarStoreError)
  {
    let elsewhere = await hits(elsewhereIn: cache)
    let aging = try await aging(of: cache)
    try await walkByUse(cache, aging, elsewhere, at: clock.monotonicMilliseconds(), isPatient: isPatient, body)
  }

  func hits(elsewhereIn cache: SidecarCache) async -> CoalescedHits {
    let ask = hitsElsewhere.withLock { $0 }
    return await ask?(cache.name) ?? CoalescedHits()
  }

  /// The idle times are those at `now`, which is the moment of `aging` on the monotonic clock.
  func walkByUse(
    _ cache: SidecarCache, _ aging: Aging, _ elsewhere: CoalescedHits, at now: Int64, isPatient: Bool = false,
    _ body: (AgedEntry) -> Void
  ) async throws(SidecarStoreError) {
    var referred = ReferredUses()
    func ranked(_ entry: AgedEntry) -> AgedEntry {
      var entry = entry
      if let idle = elsewhere.idleMilliseconds(of: entry.key) {
        entry.idleMilliseconds = min(entry.idleMilliseconds, idle)
      }
      if let idle = referred.idleMilliseconds(of: entry.key) {
        entry.idleMilliseconds = min(entry.idleMilliseconds, idle)
      }
      return entry
    }
    if try await store.hasReferences(in: cache.name) {
      var uses = ReferredUses()
      try await walk(cache, aging, at: now, isPatient: isPatient) { uses.add(ranked($0)) }
      uses.finish()
      referred = uses
    }
    try await walk(cache, aging, at: now, isPatient: isPatient) { body(ranked($0)) }
  }
}
