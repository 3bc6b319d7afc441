import SidecarCore

/// Lets entries age while the machine is off or suspended, by adding that time to the store's clock. The store must have only
/// one cache. The added time is a gap unless the cache's folder shows what was used in it (`HookEar.hasEverything`).
package struct Downtime: Sendable {
  package let advanceClock: @Sendable (_ milliseconds: Int64) async -> Void

  package init(advanceClock: @escaping @Sendable (Int64) async -> Void) { self.advanceClock = advanceClock }

  /// Returns the time that was added. The rest of a long stop is a holiday, or the mistake of a wall clock.
  @discardableResult
  func add(_ stopped: Int64, _ policy: CachePolicy) async -> Int64 {
    let added = max(0, min(stopped, policy.silenceMilliseconds ?? .max, policy.ttlMilliseconds))
    if added > 0 { await advanceClock(added) }
    return added
  }

  /// Adds the time for which the clock has stood still since this record was written.
  func add(since last: HearingRecord?, _ policy: CachePolicy, at now: StoreMoment) async -> Int64 {
    guard let last else { return 0 }
    let passed = now.storeMilliseconds - last.aliveAtMilliseconds
    return await add(now.wallMilliseconds - last.aliveWallMilliseconds - passed, policy)
  }
}
