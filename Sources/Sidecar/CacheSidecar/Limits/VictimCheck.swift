import DeliveryCore
import Primitives
import SidecarCore
import Synchronization

/// Finds the victims of an `IdleOrder` that are still as the walk has seen them. A victim stays if it was used since, if an entry
/// that needs it was used, if its size has changed, or if the server has just kept it.
struct VictimCheck {
  /// Two readings of one idle time differ by less, because they come from several clocks.
  private static let idleSpreadMilliseconds: Int64 = 100
  /// A hit is coalesced for one window after a renewal, and remembered for two more.
  private static let coalescedWindows: Int64 = 3

  let basis: EvictionDecision.Basis
  private(set) var unused: [StoredEntry] = []

  static func mayHaveCoalescedHits(_ victims: [SpaceSelection.Victim], in cache: SidecarCache) -> Bool {
    let longest = coalescedWindows * cache.policy.memoryMilliseconds
    return victims.contains { $0.idleMilliseconds <= longest }
  }

  /// The victims' idle times are those at `plannedAt`, on the monotonic clock.
  init(
    _ victims: [SpaceSelection.Victim], of cache: SidecarCache, plannedAt: Int64, elsewhere: CoalescedHits,
    _ context: SidecarContext
  ) async throws(SidecarStoreError) {
    let rules = cache.rules
    let aging = try await context.aging(of: cache)
    let now = context.clock.monotonicMilliseconds()
    basis = EvictionDecision.Basis(rules: rules, aging: aging)
    var graph: ReferrerGraph?
    if try await context.store.hasReferences(in: cache.name) {
      graph = try await context.referrerGraph(above: victims.map(\.key), in: cache, aging, countsRegistrations: true)
    }
    let entries = try await context.store.readable(victims.map { cache.entry($0.key) }, datedBy: aging)
    let kept = cache.limitNews.withLock { $0.kept }
    func idle(ofReferrer key: Bytes) -> Int64 {
      let stored = graph?.lastUses[key].map { aging.now.wallMilliseconds - $0 } ?? .max
      return min(stored, elsewhere.idleMilliseconds(of: key) ?? .max)
    }
    for (victim, stored) in zip(victims, entries) {
      guard let record = stored.record, record.state == .live, record.sizeBytes == victim.lengthBytes else { continue }
      let least = victim.idleMilliseconds + now - plannedAt - Self.idleSpreadMilliseconds
      let isIdleHere = cache.idleMilliseconds(of: record, victim.key, aging, at: now) >= least
      let isIdleElsewhere =
        elsewhere.idleMilliseconds(of: victim.key) ?? .max >= victim.idleMilliseconds - Self.idleSpreadMilliseconds
      let areReferrersIdle = graph?.referrers(of: victim.key).allSatisfy { idle(ofReferrer: $0) >= least } ?? true
      if isIdleHere, isIdleElsewhere, areReferrersIdle, !kept.isPaused(victim.key, at: now) { unused.append(stored) }
    }
  }
}
