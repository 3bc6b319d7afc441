import Primitives
import SpaceRule

/// The stores of one process whose janitors decide about space. The stores on one disk share one plan, so the least recently
/// used entries of all of them go first. No other disk loses anything. Times are wall times in milliseconds.
package struct MachineSpace: Sendable {
  /// How long a plan waits for a store on the same disk that is not ready. Its entries may be the oldest.
  package static let patienceMilliseconds: Int64 = 5_000

  /// By cache.
  package var stores: [String: OwnSpace] = [:]
  /// By disk.
  private var waitingSince: [String: Int64] = [:]

  package init() {}

  /// The caches that have a store on this disk.
  package func caches(on disk: JanitorReport.Disk) -> [String] {
    stores.filter { $0.value.disk?.id == disk.id }.keys.sorted()
  }

  /// Whether a store on this disk is over a limit, and no plan is being carried out. `disk` is a fresh measurement.
  package mutating func needsPlan(for disk: JanitorReport.Disk, at now: Int64) -> Bool {
    let all = caches(on: disk).compactMap { stores[$0] }
    guard !all.contains(where: \.hasVictims) else { return false }
    guard limits(on: disk).contains(where: { stores[$0.cache]?.exceeds($0.store) == true }) else {
      waitingSince[disk.id] = nil
      return false
    }
    guard !all.allSatisfy(\.isReady) else { return true }
    let since = waitingSince[disk.id] ?? now
    waitingSince[disk.id] = since
    return abs(now - since) >= Self.patienceMilliseconds
  }

  /// The caches on this disk that are over a limit, and whose janitors have to rank their references before a plan.
  package func cachesWithoutRanks(on disk: JanitorReport.Disk) -> [String] {
    limits(on: disk).filter(lacksRanks).map(\.cache)
  }

  private func lacksRanks(_ one: (cache: String, store: SpacePlan.Store)) -> Bool {
    stores[one.cache].map { $0.lacksRanks && $0.exceeds(one.store) } == true
  }

  /// Gives each store on this disk its victims, unless it lacks its ranks.
  package mutating func plan(for disk: JanitorReport.Disk, at now: Int64) {
    var planned = limits(on: disk).filter { !lacksRanks($0) }
    for place in planned.indices {
      let cache = planned[place].cache
      stores[cache]?.endWaits(under: planned[place].store, at: now)
      stores[cache]?.fill(&planned[place].store, now: now)
    }
    let plan = SpacePlan(for: planned.map(\.store), now: now)
    for (one, decision) in zip(planned, plan.decisions) { stores[one.cache]?.adopt(decision, for: one.store, now: now) }
  }

  private func limits(on disk: JanitorReport.Disk) -> [(cache: String, store: SpacePlan.Store)] {
    let names = caches(on: disk)
    let neighbours = names.compactMap { stores[$0]?.disk }
    return names.compactMap { name in
      guard let store = stores[name], store.isReady, !store.waitsForReferences else { return nil }
      return (name, store.limits(on: disk, neighbours: neighbours))
    }
  }
}
