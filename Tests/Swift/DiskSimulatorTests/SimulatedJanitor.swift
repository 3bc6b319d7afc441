import DeliveryCore
import Primitives
import SidecarCore
import SpaceRule

final class SimulatedMachine {
  let name: String
  let isAttached: Bool
  var disks: [SimulatedDisk] = []
  var janitors: [SimulatedJanitor] = []
  var space = MachineSpace()
  var isCutOff = false
  /// By cache: the last rules that its sidecar has heard, and the hits that it has in memory.
  var rules: [String: CacheRules] = [:]
  var hits: [String: [Bytes: Int64]] = [:]

  init(name: String, isAttached: Bool) {
    self.name = name
    self.isAttached = isAttached
  }

  func janitor(of cache: String) -> SimulatedJanitor? { janitors.first { $0.store.cache == cache } }
}

/// Does with the cores what `SpaceKeeper`, `LocalDisks` and `LedgerWalker` do.
final class SimulatedJanitor {
  let store: SimulatedStore
  unowned let machine: SimulatedMachine
  unowned let world: DiskWorld
  var keptBySidecar: SpacePlan.Kept?
  private(set) var faults: [JanitorCensus.Notice] = []
  private var limits = LimitWatch()
  private var pace = WalkPace()
  private var unreported: Set<Bytes> = []

  init(_ store: SimulatedStore, on machine: SimulatedMachine, in world: DiskWorld) {
    self.store = store
    self.machine = machine
    self.world = world
  }

  var name: String { "janitor-\(store.cache)" + (machine.isAttached ? "@\(machine.name)" : "") }
  var duty: SpaceDuty { machine.isAttached || machine.isCutOff ? .janitor : .janitorIfShared }
  var rules: CacheRules { machine.rules[store.cache]! }

  var own: OwnSpace? {
    get { machine.space.stores[store.cache] }
    set { machine.space.stores[store.cache] = newValue }
  }

  func restart() {
    own = nil
    limits = LimitWatch()
    faults = []
    pace = WalkPace()
    prepare()
  }

  // MARK: The ledger

  /// Begins or ends the ledger, and brings it up to date.
  func prepare() {
    guard world.cluster.roots(of: store.cache).isLeftToJanitor(duty) else {
      own = nil
      return
    }
    let isNew = own == nil
    if isNew { own = OwnSpace(rules, hearing: hearing) }
    let standings = standings(of: [])
    own?.take(standings)
    own?.rules = machine.rules[store.cache]!
    own?.mayDelete = true
    let strayBytes = store.countedStrayBytes(under: rules.policy)
    own?.nonEntryBytes = strayBytes
    pace.measured(freeBytes: store.disk.freeBytes)
    let isShort = store.disk.isShort(under: rules.policy)
    let headroomBytes = isShort ? -1 : rules.policy.size.map { $0.highBytes - (own?.ledger.totalBytes ?? 0) } ?? .max
    if isNew || store.kind != .loggedFolder || pace.isDue(headroomBytes: headroomBytes, at: world.now) { list() }
    refreshStandings(of: own?.ledger.keysKnownAsPinned ?? [])
  }

  /// An engine sends its events again after a restart.
  private var hearing: OwnSpace.Hearing {
    switch store.kind {
    case .watchedFolder: .kernel
    case .loggedFolder: .sidecar
    case .engine: .engine(sinceMilliseconds: 0)
    }
  }

  private func list() {
    guard var space = own.take() else { return }
    space.ledger.beginWalk()
    for (key, blob) in store.blobs {
      let weight = SpaceLedger.Weight(bytes: blob.bytes, isUndeletable: store.isUndeletable(blob, at: world.now))
      let use = store.kind == .loggedFolder ? blob.writtenAt : blob.usedAt
      space.ledger.weigh(key, weight, firstUse: use, laterUse: use)
    }
    space.ledger.endWalk()
    own = space
    pace.noteWalk(from: world.now, until: world.now)
    if store.kind == .loggedFolder { refreshStandings(of: space.ledger.keys) }
  }

  private func refreshStandings(of keys: [Bytes]) {
    let standings = standings(of: keys)
    own?.take(standings)
  }

  private func standings(of keys: [Bytes]) -> Standings {
    var standings =
      machine.isCutOff ? Standings(.memory, keys: keys) : world.cluster.standings(of: keys, in: store.cache)
    for (place, entry) in standings.entries.enumerated() {
      let hits = ([entry.key] + entry.referrers).compactMap { machine.hits[store.cache]?[$0] }
      standings.entries[place].laterUse = hits.reduce(entry.laterUse, max)
    }
    return standings
  }

  // MARK: Deletions

  /// Returns whether it has had anything to do. `time` is on the monotonic clock.
  func round(at time: Int64) -> Bool {
    guard own != nil else { return false }
    for neighbour in machine.janitors {
      let measurement = neighbour.store.measurement
      let buildCache = neighbour.store.prunableBuildCache(at: world.now)
      neighbour.own?.disk = measurement
      neighbour.own?.buildCache = buildCache
    }
    if machine.space.needsPlan(for: store.measurement, at: world.now) {
      machine.space.plan(for: store.measurement, at: world.now)
    }
    let usedUntil = own?.prunedUntil.take()
    if let usedUntil { prune(usedUntil: usedUntil) }
    let keys = own?.nextVictims(atMost: 8, at: time) ?? []
    guard !keys.isEmpty else { return usedUntil != nil }
    let standings = standings(of: keys)
    for victim in own?.confirm(standings) ?? [] {
      guard ([victim.key] + victim.referrers).allSatisfy(mayDelete) else {
        own?.ledger.noteRefusal(of: victim.key, at: world.now)
        store.blobs[victim.key]?.neededAt = world.now
        continue
      }
      for referrer in victim.referrers { delete(referrer, cause: .reference) }
      delete(victim.key, cause: .space)
      unreported.insert(victim.key)
    }
    return true
  }

  private func mayDelete(_ key: Bytes) -> Bool {
    store.blobs[key].map { !store.isUndeletable($0, at: world.now) } ?? true
  }

  func delete(_ key: Bytes, cause: Deletion.Cause) {
    own?.ledger.remove(key)
    guard let blob = store.blobs[key] else { return }
    world.oracle.note(Deletion(key: key, blob: blob, cause: cause, janitor: self))
    store.blobs[key] = nil
    if world.hasGrace, store.kind != .engine { store.trash.append(blob) }
  }

  func prune(usedUntil: Int64) {
    for record in store.buildCache where record.usedAtMilliseconds <= usedUntil {
      world.oracle.notePrune(of: record, by: self)
    }
    store.buildCache.removeAll { $0.usedAtMilliseconds <= usedUntil }
  }

  func reportToCluster() {
    guard !machine.isCutOff else { return }
    let cluster = world.cluster
    for key in exchange(&unreported, with: []) where !cluster.roots(of: store.cache).mayHaveCopies {
      if store.blobs[key] == nil { cluster.entries[store.cache]?[key] = nil }
    }
  }

  // MARK: Limits

  var holders: [SpaceHolder] {
    let bytes = own?.ledger.totalBytes ?? store.bytes
    let strays = SpaceHolder("stray files of \(store.root)", bytes: store.strayBytes, remedy: "")
    return SpaceHolder.entries(of: store.root, bytes: bytes, kept: own?.kept ?? keptBySidecar) + [strays]
  }

  func watchLimits() {
    var measurement = LimitWatch.Measurement(
      disk: store.measurement, countedBytes: own?.ledger.totalBytes ?? store.bytes)
    measurement.countedBytes += store.countedStrayBytes(under: rules.policy)
    measurement.trustsOrderOfUse = own?.trustsOrderOfUse ?? true
    measurement.isOutOfReach = (own?.kept ?? keptBySidecar)?.isOutOfReach == true
    limits.take(measurement, under: rules.policy, at: world.now)
    let onDisk = machine.janitors.filter { $0.store.disk === store.disk }.flatMap {
      $0.holders + [SpaceHolder("build cache", bytes: $0.store.buildCacheBytes, remedy: "")]
    }
    faults = limits.faults(of: store.root, counted: holders, onDisk: onDisk)
    guard !limits.isExceeded else { return }
    own?.kept = nil
    keptBySidecar = nil
  }
}
