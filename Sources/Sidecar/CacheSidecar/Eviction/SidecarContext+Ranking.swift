import SidecarCore
import Synchronization

extension SidecarContext {
  /// A `walk` for a limit on space. The idle time of each entry includes the hits that other members have coalesced, and the
  /// uses of all entries that need it.
  package func walkByUse(_ cache: SidecarCache, isPatient: Bool = false, _ body: (AgedEntry) -> Void)
    async throws(SidecarStoreError)
  {
    let ask = hitsElsewhere.withLock { $0 }
    let elsewhere = await ask?(cache.name) ?? CoalescedHits()
    let aging = try await aging(of: cache)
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
      try await walk(cache, aging, isPatient: isPatient) { uses.add(ranked($0)) }
      uses.finish()
      referred = uses
    }
    try await walk(cache, aging, isPatient: isPatient) { body(ranked($0)) }
  }
}
