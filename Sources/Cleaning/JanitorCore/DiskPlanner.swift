import DeliveryCore
import Primitives
import SidecarCore

/// Says when the stores on a disk get their next plan, and makes it.
struct DiskPlanner: Sendable {
  private static let startMilliseconds: Int64 = 20_000
  /// The pause after a plan, as a multiple of the time that it took.
  private static let planShare: Int64 = 4
  /// The pause after a plan that has found nothing to delete.
  private static let fruitlessPauseMilliseconds: Int64 = 1_000

  var space = MachineSpace()
  /// By disk.
  private var pauses: [String: Pause] = [:]
  /// By the cache whose janitor has made it: a plan whose duration is not known yet.
  private var lastPlans: [String: (disk: String, begunAt: MonotonicTime, leastPauseMilliseconds: Int64)] = [:]
  /// The disks whose last plan has found nothing, but had to spare the entries of the last minutes.
  private var sparedDisks: Set<String> = []
  private var firstShortageAt: MonotonicTime?

  /// Returns whether it has made a plan. `disk` is a fresh measurement by the janitor of `planner`.
  mutating func plan(
    on disk: JanitorReport.Disk, by planner: String, views: [String: SidecarView], awaitsJanitors: Bool,
    at now: Instant, into actions: inout [SpaceAction]
  ) -> Bool {
    // A plan also covers the stores whose janitors have not had a round since their pins or limits changed.
    for (cache, view) in views {
      space.stores[cache]?.rules = view.rules
      space.stores[cache]?.nonEntryBytes = view.nonEntryBytes
    }
    let isBelowHardMark = space.stores.values.contains { disk.isBelowHardMark(under: $0.rules.policy) }
    // The disk may be full before the pause is over.
    if isBelowHardMark, sparedDisks.remove(disk.id) != nil { pauses[disk.id] = nil }
    guard pauses[disk.id]?.isOver(at: now.steady) != false else { return false }
    guard space.needsPlan(for: disk, at: now.wall.milliseconds) else { return false }
    if awaitsJanitors, waitsForStart(on: disk, at: now.steady) { return false }
    guard takeBuildCaches(views, on: disk, at: now, into: &actions) else { return false }
    space.plan(for: disk, at: now.wall.milliseconds)
    let countBefore = actions.count
    for cache in space.caches(on: disk) {
      if let usedUntil = space.stores[cache]?.prunedUntil.take() {
        let time = MonotonicTime(nanoseconds: 0).advanced(byMilliseconds: usedUntil - now.shiftMilliseconds)
        actions.append(.prune(cache: cache, usedUntil: time))
      }
      if space.stores[cache]?.hasVictims == true { actions.append(.wake(cache: cache)) }
    }
    let isFruitless = actions.count == countBefore
    if isFruitless, !isBelowHardMark { sparedDisks.insert(disk.id) } else { sparedDisks.remove(disk.id) }
    lastPlans[planner] = (disk.id, now.steady, isFruitless ? Self.fruitlessPauseMilliseconds : 0)
    return true
  }

  /// The next event of the janitor that has made a plan shows how long that took.
  mutating func noteEvent(of cache: String, at now: MonotonicTime) {
    guard let plan = lastPlans.removeValue(forKey: cache) else { return }
    pauses[plan.disk, default: Pause()].begin(
      afterWorkSince: plan.begunAt, share: Self.planShare, atLeastMilliseconds: plan.leastPauseMilliseconds, at: now)
  }

  private mutating func waitsForStart(on disk: JanitorReport.Disk, at now: MonotonicTime) -> Bool {
    guard space.stores.values.contains(where: { disk.isShort(under: $0.rules.policy) }) else { return false }
    let since = firstShortageAt ?? now
    firstShortageAt = since
    return now < since.advanced(byMilliseconds: Self.startMilliseconds)
  }

  /// Returns false while an engine still has to list its build cache, or to prune it.
  private mutating func takeBuildCaches(
    _ views: [String: SidecarView], on disk: JanitorReport.Disk, at now: Instant, into actions: inout [SpaceAction]
  ) -> Bool {
    var areListed = true
    for (cache, view) in views.sorted(by: { $0.key < $1.key }) where space.stores[cache]?.isReady == true {
      space.stores[cache]?.buildCache = view.buildCache.records.map {
        BuildCache.Record(usedAtMilliseconds: $0.usedAtMilliseconds + now.shiftMilliseconds, bytes: $0.bytes)
      }
      guard view.buildCache.isWaitingForJanitor, disk.isShort(under: view.rules.policy) else { continue }
      actions.append(.wake(cache: cache))
      areListed = false
    }
    return areListed
  }
}
