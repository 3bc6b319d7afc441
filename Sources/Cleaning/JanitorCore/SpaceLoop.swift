import DeliveryCore
import Primitives
import SidecarCore

/// Decides what the janitors of one process delete for space, and says which limits are not kept. It takes an event and the
/// time, and appends the actions for that janitor. The store's answer is an event too, so nothing here can wait for it.
package struct SpaceLoop: Sendable {
  private let janitorCount: Int
  private var planner = DiskPlanner()
  /// By cache.
  private var janitors: [String: JanitorRound] = [:]

  /// The first plan for free space waits a while for this many janitors. The first one would otherwise make all the room.
  package init(janitorCount: Int = 0) { self.janitorCount = janitorCount }

  package mutating func add(_ setup: JanitorSetup, of cache: String) { janitors[cache] = JanitorRound(setup) }

  package mutating func remove(_ cache: String) { janitors[cache] = nil }

  package func status(of cache: String) -> SpaceStatus { janitors[cache]?.status ?? SpaceStatus() }

  /// Nil unless the janitor decides.
  package func store(of cache: String) -> OwnSpace? { janitors[cache]?.store }

  /// Nil if no ledger has this key.
  package func lastUse(of key: Bytes, in cache: String) -> WallTime? {
    janitors[cache]?.store?.ledger.lastUse(of: key).map(WallTime.init)
  }

  package mutating func step(_ event: SpaceEvent, of cache: String, at now: Instant, into actions: inout [SpaceAction])
  {
    planner.noteEvent(of: cache, at: now.steady)
    // A plan also covers the stores of janitors that sleep.
    for index in Array(janitors.indices) {
      janitors.values[index].store?.followClock(to: now.wall.milliseconds, shift: now.shiftMilliseconds)
    }
    if case .viewsRead(let views) = event, plan(by: cache, views, at: now, into: &actions) {
      janitors[cache]?.notePlan()
    } else {
      janitors[cache]?.step(event, at: now)
    }
    if case .accounted = event { explainLimits(of: cache) }
    actions += janitors[cache]?.actions ?? []
    janitors[cache]?.actions = []
  }

  package mutating func note(_ news: LedgerNews, about key: Bytes, of cache: String) {
    // This runs for each file of a walk, and the subscript by key would copy the whole round each time.
    guard let index = janitors.index(forKey: cache) else { return }
    janitors.values[index].note(news, about: key)
  }

  /// The caches whose janitors decide on the same disk as this one. It is among them.
  package func neighbours(of cache: String) -> [String] {
    let diskID = janitors[cache]?.situation.disk?.id
    return janitors.filter { $0.value.store != nil && $0.value.store?.disk?.id == diskID }.map(\.key)
  }

  /// Returns whether it has made a plan. The planner has the stores of the disk for that time.
  private mutating func plan(
    by cache: String, _ views: [String: SidecarView], at now: Instant, into actions: inout [SpaceAction]
  ) -> Bool {
    guard let disk = janitors[cache]?.situation.disk else { return false }
    let notAwaited = janitors.values.count { $0.hasStarted || $0.situation.disk?.id ?? disk.id != disk.id }
    let caches = neighbours(of: cache)
    for one in caches { planner.space.stores[one] = janitors[one]?.store.take() }
    defer { for one in caches { janitors[one]?.store = planner.space.stores.removeValue(forKey: one) } }
    return planner.plan(
      on: disk, by: cache, views: views, awaitsJanitors: notAwaited < janitorCount, at: now, into: &actions)
  }

  private mutating func explainLimits(of cache: String) {
    let diskID = janitors[cache]?.situation.disk?.id
    let onDisk = janitors.values.filter { $0.situation.disk?.id == diskID }.flatMap(\.account.holders)
    janitors[cache]?.explain(holders: onDisk)
  }
}

extension OwnSpace.Victim {
  package enum Outcome {
    case deleted(bytes: Int64)
    case absent
    case refused
  }

  /// Deletes the entries that refer to the victim, and then the victim. A blob stays if an entry that needs it cannot go.
  package func delete(at now: WallTime, by remove: (Bytes) -> Outcome, note: (Bytes, LedgerNews) -> Void) {
    for one in referrers + [key] {
      switch remove(one) {
      case .deleted(let bytes): note(one, .deletedForSpace(bytes: bytes))
      case .absent: note(one, .gone)
      case .refused:
        note(one, .refused(now))
        note(key, .refused(now))
        return
      }
    }
  }
}
