import HostSupport
import SidecarCore
import Synchronization

/// What every part of the sidecar needs.
package final class SidecarContext: Sendable {
  package let store: any SidecarStore
  package let layout: StoreLayout
  package let clock: SidecarClock
  let leaseNumbers: LeaseNumbers
  let metrics = SidecarMetrics()
  package let caches: CacheTable
  package let foreignValues = ForeignValues()
  /// Asks the other members of the cluster about a cache.
  package let hitsElsewhere = Mutex<(@Sendable (String) async -> CoalescedHits)?>(nil)
  /// Whether the sidecar with this `EventHub.owner` is running.
  package let isSidecarRunning = Mutex<@Sendable (UInt64) -> Bool>({ _ in true })
  /// Rung when `LimitKeeper` should not wait for its next look.
  let limitsAreDue = Bell()

  init(store: any SidecarStore, clock: SidecarClock, policies: [CachePolicy]) {
    self.store = store
    self.clock = clock
    layout = store.layout
    leaseNumbers = LeaseNumbers(clock)
    caches = CacheTable(
      Dictionary(uniqueKeysWithValues: policies.map { ($0.name, SidecarCache(policy: $0, clock: clock)) }))
  }

  package func now() async throws(SidecarStoreError) -> StoreMoment {
    StoreMoment(store: try await store.leaseTime(), wall: clock.wallMilliseconds())
  }

  func planner(of cache: SidecarCache, at now: StoreMoment) -> EntryPlanner {
    var planner = EntryPlanner(layout: layout, policy: cache.policy, now: now)
    if case .marked(let list) = cache.firstList.withLock({ $0 }) { planner.firstList = list }
    return planner
  }

  func planner(of cache: SidecarCache) async throws(SidecarStoreError) -> EntryPlanner {
    planner(of: cache, at: try await now())
  }

  /// The rule with the gaps that were known a second ago. Evictions for age ask `HearingKeeper`.
  package func aging(of cache: SidecarCache) async throws(SidecarStoreError) -> Aging {
    cache.aging(at: try await now())
  }
}
