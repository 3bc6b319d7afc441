import DeliveryCore
import HostSupport
import Janitors
import Primitives
import SidecarCore
import SpaceRule
import Synchronization

final class SimulatedMachine {
  let name: String
  let isAttached: Bool
  var disks: [SimulatedDisk] = []
  var janitors: [SimulatedJanitor] = []
  var localDisks: LocalDisks
  var isCutOff = false
  /// By cache: the last rules that its sidecar has heard, and the hits that it has in memory.
  let rules = Shared<[String: CacheRules]>([:])
  var hits: [String: [Bytes: Int64]] = [:]

  init(name: String, isAttached: Bool, clock: SpaceClock) {
    self.name = name
    self.isAttached = isAttached
    localDisks = LocalDisks(clock: clock)
  }
}

/// A value that the product reads through a closure.
final class Shared<Value: Sendable>: Sendable {
  private let stored: Mutex<Value>

  init(_ value: Value) { stored = Mutex(value) }

  var value: Value {
    get { stored.withLock { $0 } }
    set { stored.withLock { $0 = newValue } }
  }
}

/// Connects the product's `SpaceKeeper` and `LedgerWalker` to a simulated store, disk and sidecar.
final class SimulatedJanitor {
  private struct Host: SpaceHost {
    func prepareStandings(of keys: [Bytes]) {}

    let link: JanitorLink
    unowned let machine: SimulatedMachine
    let mayHaveOtherRoots: Bool
    var localDisks: LocalDisks { machine.localDisks }
    var isCutOff: Bool { machine.isCutOff }
  }

  let store: SimulatedStore
  unowned let machine: SimulatedMachine
  unowned let world: DiskWorld
  private let link: JanitorLink
  private lazy var space = makeKeeper()
  private lazy var walker = makeWalker()

  init(_ store: SimulatedStore, on machine: SimulatedMachine, in world: DiskWorld) {
    self.store = store
    self.machine = machine
    self.world = world
    let rules: @Sendable () -> CacheRules = { [all = machine.rules, cache = store.cache] in all.value[cache]! }
    link = JanitorLink(lengthLimitBytes: nil, firstPass: nil, rules: rules, liveBytes: { 0 })
  }

  var rules: CacheRules { link.rules() }
  var own: OwnSpace? { space.update { $0 } }
  var faults: [JanitorCensus.Notice] { world.mistake == .hidesFaults ? [] : space.faults }

  private func makeKeeper() -> SpaceKeeper {
    let host = Host(link: link, machine: machine, mayHaveOtherRoots: world.machines.count > 1)
    return SpaceKeeper(cache: store.cache, root: store.root, hearing: hearing, isDryRun: false, host: host) {
      [unowned self] in answer($0)
    }
  }

  private func makeWalker() -> LedgerWalker {
    LedgerWalker(space) { [unowned self] visit in
      for (key, blob) in store.blobs.sorted(by: { $0.key < $1.key }) {
        visit(LedgerWalker.File(key, weight(of: blob), writtenAt: blob.writtenAt, usedAt: blob.writtenAt))
      }
    }
  }

  func restart() {
    space = makeKeeper()
    walker = makeWalker()
    prepare()
  }

  // MARK: What the store and the sidecar tell

  func prepare() {
    link.usage.withLock { [bytes = store.strayBytes] in $0.keptBytes = bytes }
    space.followSidecar(disk: measurement)
    space.update { $0.mayDelete = true }
    _ = space.endRound(on: measurement)
    listBuildCache()
    // The janitor hears only under pressure that a pinned entry has stopped referring to a blob.
    for key in own?.ledger.keysKnownAsPinned ?? [] where world.hasReferences { store.blobs[key]?.neededAt = world.now }
    guard store.kind != .loggedFolder else {
      return walker.walkIfDue(on: measurement, under: rules.policy, adopts: true) {}
    }
    for (key, blob) in store.blobs.sorted(by: { $0.key < $1.key }) {
      let use = world.mistake == .reversesOrder ? 2 * DiskWorld.begin - blob.usedAt : blob.usedAt
      space.weigh(key, weight(of: blob), firstUse: use, laterUse: use)
    }
    space.endWalk()
  }

  private var measurement: JanitorReport.Disk {
    var disk = store.measurement
    if world.mistake == .forgetsTrash { disk.trashBytes = 0 }
    return disk
  }

  private func weight(of blob: Blob) -> SpaceLedger.Weight {
    let bytes = world.mistake == .countsHalf ? blob.bytes / 2 : blob.bytes
    return SpaceLedger.Weight(bytes: bytes, isUndeletable: store.isUndeletable(blob, at: world.now))
  }

  /// An engine sends its events again after a restart.
  private var hearing: OwnSpace.Hearing {
    switch store.kind {
    case .watchedFolder: .kernel
    case .loggedFolder: .sidecar
    case .engine: .engine(sinceMilliseconds: 0)
    }
  }

  private func answer(_ request: JanitorRequest) -> JanitorAnswer {
    var answer = JanitorAnswer(rules.policy, isReported: true)
    switch request {
    case .standings(let keys): answer.standings = standings(of: keys)
    case .deletedForSpace(let keys, _) where world.machines.count == 1:
      for key in keys where store.blobs[key] == nil { world.cluster.entries[store.cache]?[key] = nil }
    default: break
    }
    return answer
  }

  private func standings(of keys: [Bytes]) -> Standings {
    var standings =
      machine.isCutOff ? Standings(.memory, keys: keys) : world.cluster.standings(of: keys, in: store.cache)
    for (place, entry) in standings.entries.enumerated() {
      let hits = ([entry.key] + entry.referrers).compactMap { machine.hits[store.cache]?[$0] }
      standings.entries[place].laterUse = hits.reduce(entry.laterUse, max)
      if world.mistake == .forgetsReferrers { standings.entries[place].referrers = [] }
    }
    return standings
  }

  // MARK: Deletions

  /// Returns whether there is more to do.
  func round() -> Bool {
    let hadVictims = own?.hasVictims == true
    let victims = space.takeVictims(on: measurement, atMost: 8)
    for victim in victims {
      space.delete(victim) { key in
        guard let blob = store.blobs[key] else { return .absent }
        guard !store.isUndeletable(blob, at: world.now) else {
          for refused in [key, victim.key] { store.blobs[refused]?.neededAt = world.now }
          return .refused
        }
        delete(key, cause: key == victim.key ? .space : .reference)
        return .deleted(bytes: blob.bytes)
      }
    }
    pruneWhatIsDue()
    return space.endRound(on: measurement) || hadVictims || !victims.isEmpty
  }

  func delete(_ key: Bytes, cause: Deletion.Cause) {
    if cause == .time { space.forget(key) }
    guard let blob = store.blobs[key] else { return }
    world.oracle.note(Deletion(key: key, blob: blob, cause: cause, janitor: self))
    store.blobs[key] = nil
    if world.hasGrace, store.kind != .engine { store.trash.append(blob) }
  }

  private func listBuildCache() {
    let records = store.prunableBuildCache(at: world.now)
    link.buildCache.withLock { $0 = .listed(records) }
  }

  private func pruneWhatIsDue() {
    guard case .due(let usedUntil) = link.buildCache.withLock({ $0 }) else { return }
    for record in store.buildCache where record.usedAtMilliseconds <= usedUntil {
      world.oracle.notePrune(of: record, by: self)
    }
    store.buildCache.removeAll { $0.usedAtMilliseconds <= usedUntil }
    listBuildCache()
  }

  func reportToCluster() throws { if !machine.isCutOff { try space.reportDeletions(in: store.root) } }

  func watchLimits() {
    space.watchLimits(on: measurement) { _ in
      [
        SpaceHolder("stray files of \(store.root)", bytes: store.strayBytes, remedy: ""),
        SpaceHolder("build cache", bytes: store.buildCacheBytes, remedy: ""),
      ]
    }
  }
}
