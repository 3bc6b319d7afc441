import DeliveryCore
import Primitives
import SidecarCore

/// Says when the stores on a disk get their next plan, and makes it.
struct DiskPlanner: Sendable {
  /// How long a short disk waits for the other folders of a watch to start. Their entries may be the oldest.
  private static let startMilliseconds: Int64 = 20_000
  /// The pause after a plan, as a multiple of the time that it took.
  private static let planShare: Int64 = 4
  /// The pause after a plan that has found nothing to delete.
  private static let fruitlessPauseMilliseconds: Int64 = 1_000
  /// A ranking that takes longer has also read the references, which the next one need not do.
  private static let maxCountedRankingMilliseconds: Int64 = 2_000

  var space = MachineSpace()
  /// By disk.
  private var pauses: [String: Pause] = [:]
  /// By the cache whose janitor has made it: a plan whose duration is not known yet.
  private var lastPlans: [String: (disk: String, begunAt: MonotonicTime, leastPauseMilliseconds: Int64)] = [:]
  /// The disks whose last plan has found nothing, but had to spare the entries of the last minutes.
  private var sparedDisks: Set<String> = []
  /// By disk: since when its next plan has been waiting for ranks.
  private var rankingSince: [String: MonotonicTime] = [:]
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
    guard space.needsPlan(for: disk, at: now.wall.milliseconds) else {
      rankingSince[disk.id] = nil
      for cache in Array(space.stores.keys) { space.stores[cache]?.ranking = .outdated }
      return false
    }
    if awaitsJanitors, waitsForStart(on: disk, at: now.steady) { return false }
    guard takeBuildCaches(views, on: disk, at: now, into: &actions) else { return false }
    if waitsForRanks(on: disk, at: now.steady, into: &actions) { return false }
    let rankingBegunAt = rankingSince.removeValue(forKey: disk.id) ?? now.steady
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
    // A limit that cannot be kept must not have the janitor rank all the time.
    let earliest = now.steady.advanced(byMilliseconds: -Self.maxCountedRankingMilliseconds)
    let begunAt = isFruitless ? max(rankingBegunAt, earliest) : now.steady
    lastPlans[planner] = (disk.id, begunAt, isFruitless ? Self.fruitlessPauseMilliseconds : 0)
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

  private mutating func waitsForRanks(
    on disk: JanitorReport.Disk, at now: MonotonicTime, into actions: inout [SpaceAction]
  )
    -> Bool
  {
    let caches = space.cachesWithoutRanks(on: disk)
    guard !caches.isEmpty else { return false }
    for cache in caches {
      space.stores[cache]?.ranking = .wanted
      actions.append(.wake(cache: cache))
    }
    let since = rankingSince[disk.id] ?? now
    rankingSince[disk.id] = since
    return now < since.advanced(byMilliseconds: MachineSpace.patienceMilliseconds)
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
