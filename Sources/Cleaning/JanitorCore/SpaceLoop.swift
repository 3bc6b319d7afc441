import DeliveryCore
import Primitives
import SidecarCore

/// Decides what the janitors of one process delete for space, and says which limits are not kept. It takes an event and the
/// time, and appends the actions for that janitor. The store's answer is an event too, so nothing here can wait for it.
package struct SpaceLoop: Sendable {
  private let janitorCount: Int
  private var space = MachineSpace()
  private var planner = DiskPlanner()
  /// By cache.
  private var janitors: [String: JanitorRound] = [:]

  /// The first plan for free space waits a while for this many janitors. The first one would otherwise make all the room.
  package init(janitorCount: Int = 0) { self.janitorCount = janitorCount }

  package mutating func add(_ setup: JanitorSetup, of cache: String) {
    janitors[cache] = JanitorRound(setup)
    space.stores[cache] = nil
  }

  package mutating func remove(_ cache: String) {
    janitors[cache] = nil
    space.stores[cache] = nil
  }

  package func status(of cache: String) -> SpaceStatus { janitors[cache]?.status(space.stores[cache]) ?? SpaceStatus() }

  /// Nil unless the janitor decides.
  package func store(of cache: String) -> OwnSpace? { space.stores[cache] }

  /// Nil if no ledger has this key.
  package func lastUse(of key: Bytes, in cache: String) -> WallTime? {
    space.stores[cache]?.ledger.lastUse(of: key).map(WallTime.init)
  }

  package mutating func step(_ event: SpaceEvent, of cache: String, at now: Instant, into actions: inout [SpaceAction])
  {
    planner.noteEvent(of: cache, at: now.steady)
    switch event {
    case .roundBegan(let view): janitors[cache]?.begin(view, &space.stores[cache], at: now, into: &actions)
    case .measured(let situation):
      let isReadyForPlan = janitors[cache]?.take(situation, &space.stores[cache], at: now, into: &actions) == true
      if isReadyForPlan, let disk = situation.disk { actions.append(.readViews(caches: space.caches(on: disk))) }
    case .viewsRead(let views): plan(by: cache, views, at: now, into: &actions)
    case .answered(let number, let standings):
      janitors[cache]?.take(standings, answering: number, &space.stores[cache], at: now, into: &actions)
    case .refused(let number): janitors[cache]?.takeRefusal(of: number, &space.stores[cache], at: now, into: &actions)
    case .storeWasSlow: janitors[cache]?.noteSlowStore(at: now)
    case .listed(let files, let isLast): janitors[cache]?.take(files, isLast: isLast, at: now, into: &actions)
    case .walkBegan: space.stores[cache]?.ledger.beginWalk()
    case .walkEnded: janitors[cache]?.endWalk(&space.stores[cache])
    case .ledgerIsStale: if space.stores[cache] != nil { janitors[cache]?.noteStaleLedger() }
    case .lockReleased:
      // The entries that the lock has kept are older than those that the plan has chosen in their place.
      space.stores[cache]?.ledger.forgetRefusals()
      space.stores[cache]?.dropPlan()
    case .accounted(let others): account(for: cache, others)
    }
  }

  package mutating func note(_ news: LedgerNews, about key: Bytes, of cache: String) {
    switch news {
    case .seen(let weight, let first, let later):
      space.stores[cache]?.weigh(key, weight, firstUse: first.milliseconds, laterUse: later.milliseconds)
    case .used(let time): space.stores[cache]?.ledger.noteUse(of: key, at: time.milliseconds)
    case .lastUsed(let time): space.stores[cache]?.ledger.correctUse(of: key, to: time.milliseconds)
    case .refused(let time): space.stores[cache]?.ledger.noteRefusal(of: key, at: time.milliseconds)
    case .deletedForSpace(let bytes): remove(key, of: cache, deletedBytes: bytes)
    case .gone: remove(key, of: cache, deletedBytes: nil)
    }
  }

  private mutating func remove(_ key: Bytes, of cache: String, deletedBytes: Int64?) {
    space.stores[cache]?.ledger.remove(key)
    janitors[cache]?.noteGone(key, deletedBytes: deletedBytes)
  }

  private mutating func plan(
    by cache: String, _ views: [String: SidecarView], at now: Instant, into actions: inout [SpaceAction]
  ) {
    guard let disk = janitors[cache]?.situation.disk else { return }
    let notAwaited = janitors.values.count { $0.hasStarted || $0.situation.disk?.id ?? disk.id != disk.id }
    let wasMade = planner.plan(
      &space, on: disk, by: cache, views: views, awaitsJanitors: notAwaited < janitorCount, at: now, into: &actions)
    janitors[cache]?.afterPlan(wasMade: wasMade, &space.stores[cache], at: now, into: &actions)
  }

  private mutating func account(for cache: String, _ others: [SpaceHolder]) {
    guard let root = janitors[cache]?.setup.root, let view = janitors[cache]?.view else { return }
    janitors[cache]?.account.take(others, in: root, space.stores[cache], view)
    let diskID = janitors[cache]?.situation.disk?.id
    let onDisk = janitors.values.filter { $0.situation.disk?.id == diskID }.flatMap(\.account.holders)
    janitors[cache]?.account.explain(root, onDisk: onDisk)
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
