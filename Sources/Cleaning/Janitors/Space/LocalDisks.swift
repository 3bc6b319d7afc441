import DeliveryCore
import HostSupport
import Primitives
import SidecarCore
import Synchronization

/// What the janitors of one process share about their disks: the plans of `MachineSpace`, and what holds the space.
package final class LocalDisks: Sendable {
  /// What one janitor tells the others.
  struct Neighbour: Sendable {
    /// Nil for a separate janitor.
    let link: JanitorLink?
    var diskID: String?
    var holders: [SpaceHolder] = []
    /// It knows its entries, and may delete them.
    var hasStarted = false
  }

  private struct State {
    var space = MachineSpace()
    /// By cache.
    var neighbours: [String: Neighbour] = [:]
    /// By disk, on the monotonic clock.
    var nextPlanAt: [String: Int64] = [:]
    var firstShortageAt: Int64?
  }

  private static let startMilliseconds: Int64 = 20_000
  /// The pause after a plan, as a multiple of the time that it took.
  private static let planShare: Int64 = 4
  /// The pause after a plan that has found nothing to delete.
  private static let fruitlessPauseMilliseconds: Int64 = 1_000

  private let state = Mutex(State())

  private let janitorCount: Int
  let clock: SpaceClock

  /// The first plan for free space waits a while for this many janitors. The first one would otherwise make all the room.
  package init(janitorCount: Int = 0, clock: SpaceClock = .system) {
    self.janitorCount = janitorCount
    self.clock = clock
  }

  private func waitsForJanitors(on disk: JanitorReport.Disk, _ state: inout State, at now: Int64) -> Bool {
    let isShort = state.space.stores.values.contains { $0.disk?.id == disk.id && disk.isShort(under: $0.rules.policy) }
    let awaited = janitorCount - state.neighbours.values.count { $0.hasStarted || $0.diskID ?? disk.id != disk.id }
    guard isShort, awaited > 0 else { return false }
    let since = state.firstShortageAt ?? now
    state.firstShortageAt = since
    return now - since < Self.startMilliseconds
  }

  func set(_ neighbour: Neighbour?, of cache: String) { state.withLock { $0.neighbours[cache] = neighbour } }
  func set(_ store: OwnSpace?, of cache: String) { state.withLock { $0.space.stores[cache] = store } }

  func neighbours(on diskID: String) -> [Neighbour] {
    state.withLock { $0.neighbours.values.filter { $0.diskID == diskID } }
  }

  /// Nil unless the janitor of this cache decides.
  @discardableResult
  func update<Result: Sendable>(_ cache: String, _ body: (inout OwnSpace) -> Result) -> Result? {
    state.withLock { state in
      guard let index = state.space.stores.index(forKey: cache) else { return nil }
      return body(&state.space.stores.values[index])
    }
  }

  /// Plans for all stores on this disk if one of their limits is exceeded. `disk` is a fresh measurement.
  func planIfNeeded(for disk: JanitorReport.Disk) {
    state.withLock { state in
      let begun = clock.monotonic()
      let now = clock.wall()
      Self.takeLimits(on: disk, &state)
      guard begun >= state.nextPlanAt[disk.id] ?? .min, state.space.needsPlan(for: disk, at: now) else { return }
      guard !waitsForJanitors(on: disk, &state, at: begun) else { return }
      let caches = state.space.caches(on: disk)
      guard Self.takeBuildCaches(of: caches, on: disk, &state, clockShift: now - begun) else { return }
      state.space.plan(for: disk, at: now)
      var hasWork = false
      for cache in caches {
        let link = state.neighbours[cache]?.link
        if let usedUntil = state.space.stores[cache]?.prunedUntil.take() {
          link?.pruneBuildCache(usedUntilMilliseconds: usedUntil - (now - begun))
          hasWork = true
        }
        guard state.space.stores[cache]?.hasVictims == true else { continue }
        link?.wakeup.signal()
        hasWork = true
      }
      let ended = clock.monotonic()
      let minPause = hasWork ? 0 : Self.fruitlessPauseMilliseconds
      state.nextPlanAt[disk.id] = ended + max(minPause, Self.planShare * (ended - begun))
    }
  }

  /// A plan also covers the stores whose janitors have not had a round since their pins or limits changed.
  private static func takeLimits(on disk: JanitorReport.Disk, _ state: inout State) {
    for cache in state.space.caches(on: disk) {
      guard let link = state.neighbours[cache]?.link else { continue }
      let rules = link.rules()
      state.space.stores[cache]?.rules = rules
      state.space.stores[cache]?.nonEntryBytes = link.usage.withLock { $0.keptBytes(under: rules.policy.ownSize) }
    }
  }

  /// Returns false while an engine still has to list its build cache, or to prune it.
  private static func takeBuildCaches(
    of caches: [String], on disk: JanitorReport.Disk, _ state: inout State, clockShift: Int64
  ) -> Bool {
    var areListed = true
    for cache in caches where state.space.stores[cache]?.isReady == true {
      guard let link = state.neighbours[cache]?.link else { continue }
      let buildCache = link.buildCache.withLock { $0 }
      state.space.stores[cache]?.buildCache = buildCache.records.map {
        BuildCache.Record(usedAtMilliseconds: $0.usedAtMilliseconds + clockShift, bytes: $0.bytes)
      }
      guard buildCache.isWaitingForJanitor, disk.isShort(under: link.rules().policy) else { continue }
      link.wakeup.signal()
      areListed = false
    }
    return areListed
  }
}
