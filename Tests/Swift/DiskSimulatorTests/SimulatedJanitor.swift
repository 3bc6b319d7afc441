import DeliveryCore
import FolderCore
import JanitorCore
import Primitives
import SidecarCore
import SpaceRule

final class SimulatedMachine {
  let name: String
  let isAttached: Bool
  var disks: [SimulatedDisk] = []
  var janitors: [SimulatedJanitor] = []
  var loop = SpaceLoop()
  var isCutOff = false
  /// Otherwise its sidecar takes the store for alive during an outage, and no answer ever comes.
  var noticesOutage = true
  /// Answers take seconds, and the first scan a minute.
  var isSlow = false
  /// By cache: the last rules that its sidecar has heard, and the hits that it has in memory.
  var rules: [String: CacheRules] = [:]
  var hits: [String: [Bytes: Int64]] = [:]

  init(name: String, isAttached: Bool) {
    self.name = name
    self.isAttached = isAttached
  }

  var lacksStore: Bool { isCutOff || isSlow }
}

/// Carries out the actions of the product's `SpaceLoop` on a simulated store, disk and sidecar.
final class SimulatedJanitor {
  private static let slowAnswerMilliseconds: Int64 = 4_000
  private static let slowScanSteps = 30

  let store: SimulatedStore
  unowned let machine: SimulatedMachine
  unowned let world: DiskWorld
  private var actions: [SpaceAction] = []
  private var asked: [Int: (question: Question, at: Int64)] = [:]
  private var reports = ReportQueue()
  private var buildCache = BuildCache.listed([])
  private var links = LinkTable()
  /// The steps until the first scan has been compared with the store.
  private var scanSteps = 0
  /// The kernel reports the folder's files only after a walk.
  private var isWatching = false
  private var hasChanged = true
  private var hasHadVictims = false

  init(_ store: SimulatedStore, on machine: SimulatedMachine, in world: DiskWorld) {
    self.store = store
    self.machine = machine
    self.world = world
  }

  var rules: CacheRules { machine.rules[store.cache]! }
  private var own: OwnSpace? { machine.loop.store(of: store.cache) }
  private var status: SpaceStatus { machine.loop.status(of: store.cache) }
  var notices: [JanitorCensus.Notice] { world.mistake == .hidesFaults ? [] : status.notices }
  var hasScanned: Bool { scanSteps == 0 }

  /// The same after a restart.
  func start() {
    var setup = JanitorSetup(root: store.root, hearing: hearing)
    setup.deletionsPerRound = 8
    machine.loop.add(setup, of: store.cache)
    asked = [:]
    reports = ReportQueue()
    isWatching = store.kind == .engine
    scanSteps = store.kind != .engine && machine.lacksStore ? Self.slowScanSteps : 0
    prepare()
    for number in asked.keys.sorted() { deliverAnswer(to: number) }
  }

  /// An engine sends its events again after a restart.
  private var hearing: OwnSpace.Hearing {
    switch store.kind {
    case .watchedFolder: .kernel
    case .loggedFolder: .sidecar
    case .engine: .engine(sinceMilliseconds: 0)
    }
  }

  // MARK: Rounds

  /// Tells the loop what has happened since the last step, so that a neighbour's plan has it.
  func prepare() {
    if !machine.isCutOff { scanSteps = machine.isSlow ? max(0, scanSteps - 1) : 0 }
    hasChanged = true
    _ = round(plans: false)
  }

  /// Returns whether there is more to do.
  func round(plans: Bool = true) -> Bool {
    if world.mistake == .waitsForStore, !hasScanned { return false }
    hasHadVictims = own?.hasVictims == true
    for number in asked.keys.sorted() { deliverAnswer(to: number) }
    take(.roundBegan(view))
    while !actions.isEmpty {
      let action = actions.removeFirst()
      if case .readViews = action, !plans { continue }
      carryOut(action)
    }
    pruneWhatIsDue()
    return status.hasUrgentWork || hasHadVictims
  }

  private func take(_ event: SpaceEvent) {
    var new: [SpaceAction] = []
    machine.loop.step(event, of: store.cache, at: world.instant, into: &new)
    actions = new + actions
  }

  private func note(_ key: Bytes, _ news: LedgerNews) { machine.loop.note(news, about: key, of: store.cache) }

  private func neighbour(_ cache: String) -> SimulatedJanitor { machine.janitors.first { $0.store.cache == cache }! }

  private func carryOut(_ action: SpaceAction) {
    switch action {
    case .place(let action): carryOut(action)
    case .ask(let question):
      asked[question.number] = (question, world.now)
      if machine.isCutOff, machine.noticesOutage { carryOut(.recall(question)) }
    case .recall(let question):
      asked[question.number] = nil
      take(.answered(question.number, completed(Standings(.memory, keys: question.keys))))
    case .rest(let number): deliverAnswer(to: number)
    case .readViews:
      let caches = machine.loop.neighbours(of: store.cache)
      take(.viewsRead(Dictionary(uniqueKeysWithValues: caches.map { ($0, neighbour($0).view) })))
    case .prune(let cache, let time): neighbour(cache).buildCache = .due(usedUntilMilliseconds: time.milliseconds)
    case .wake, .log: break
    }
  }

  private func carryOut(_ action: PlaceAction) {
    switch action {
    case .prepare:
      if case .listed = buildCache { listBuildCache() }
      if store.kind != .loggedFolder, isWatching || hasScanned, hasChanged { walk() }
    case .measure:
      var situation = Situation(disk: measurement, mayDelete: true)
      situation.knowsStoredUses = hasScanned
      situation.hearsOwnUses = hasScanned
      situation.unansweredMilliseconds = machine.lacksStore ? Self.slowAnswerMilliseconds : 0
      situation.hasAdopted = hasScanned ? true : nil
      if world.mistake == .overlooksSlowScan { situation.unansweredMilliseconds = 0 }
      take(.measured(situation))
    case .rescan: if hasScanned { walk() }
    case .walk: walk()
    case .list:
      let files = store.blobs.sorted { $0.key < $1.key }.map { key, blob in
        let time = WallTime(milliseconds: blob.writtenAt)
        return ListedFile(key, weight(of: key, blob), writtenAt: time, usedAt: time)
      }
      take(.listed(files, isLast: true))
    case .delete(let deletions): carryOut(deletions)
    case .account:
      let strays = SpaceHolder("stray files of \(store.root)", bytes: store.strayBytes, remedy: "")
      take(.accounted([strays, SpaceHolder("build cache", bytes: store.buildCacheBytes, remedy: "")]))
    }
  }

  // MARK: What the store and the sidecar tell

  private var view: SidecarView {
    var view = SidecarView(rules)
    view.isCutOff = machine.isCutOff && machine.noticesOutage
    view.mayHaveOtherRoots = world.machines.count > 1
    view.nonEntryBytes = store.strayBytes
    view.buildCache = buildCache
    return view
  }

  private func walk() {
    isWatching = true
    hasChanged = false
    take(.walkBegan)
    for (key, blob) in store.blobs.sorted(by: { $0.key < $1.key }) {
      let use =
        switch world.mistake {
        case .reversesOrder: 2 * DiskWorld.begin - blob.usedAt
        case .takesRecentEntries: blob.usedAt - FreeSpaceFloor.sparedMilliseconds
        default: blob.usedAt
        }
      reports.noteArrival(of: key)
      note(
        key, .seen(weight(of: key, blob), firstUse: WallTime(milliseconds: use), laterUse: WallTime(milliseconds: use)))
    }
    take(.walkEnded)
  }

  private var measurement: JanitorReport.Disk {
    var disk = store.measurement
    if world.mistake == .forgetsTrash { disk.trashBytes = 0 }
    return disk
  }

  private func weight(of key: Bytes, _ blob: Blob) -> SpaceLedger.Weight {
    var entry = FolderEntry(key.array)
    entry.diskBytes = world.mistake == .countsHalf ? blob.bytes / 2 : blob.bytes
    if blob.isLinkedIntoJob {
      entry.linked = [UInt64(blob.writtenAt): .init(links: 2, sizeBytes: blob.bytes, diskBytes: entry.diskBytes)]
      if world.mistake != .countsNoNewLinks { links.claimNewFiles(of: entry) }
    }
    return SpaceLedger.Weight(
      bytes: links.diskBytes(of: entry), isUndeletable: store.isUndeletable(blob, at: world.now))
  }

  private func deliverAnswer(to number: Int) {
    guard let (question, askedAt) = asked[number], !machine.isCutOff else { return }
    guard !machine.isSlow || world.now - askedAt >= Self.slowAnswerMilliseconds else { return }
    asked[number] = nil
    take(.answered(number, completed(world.cluster.standings(of: question.keys, in: store.cache))))
  }

  private func completed(_ given: Standings) -> Standings {
    var standings = given
    for (place, entry) in standings.entries.enumerated() {
      let hits = ([entry.key] + entry.referrers).compactMap { machine.hits[store.cache]?[$0] }
      standings.entries[place].laterUse = hits.reduce(entry.laterUse, max)
      if world.mistake == .forgetsReferrers { standings.entries[place].referrers = [] }
    }
    return standings
  }

  func reportToCluster() {
    guard !machine.isCutOff else { return }
    reports.seal(in: store.root)
    while case .deletedForSpace(let keys, _, _) = reports.nextRequest {
      reports.noteAnswer()
      guard world.machines.count == 1 else { continue }
      for key in keys where store.blobs[key] == nil { world.cluster.entries[store.cache]?[key] = nil }
    }
  }

  func endLock() {
    store.lockedAt = nil
    take(.lockReleased)
  }

  // MARK: Deletions

  private func carryOut(_ deletions: Deletions) {
    let passesLock = deletions.isBeyondHardMark && world.mistake != .obeysLockForEver
    let skipsFirst = world.mistake == .skipsOldestOfLongPlan && rules.policy.emitRate != nil && !deletions.endsPlan
    for victim in deletions.victims.dropFirst(skipsFirst ? 1 : 0) {
      hasHadVictims = true
      victim.delete(at: world.instant.wall) { key in
        guard let blob = store.blobs[key] else { return .absent }
        // The last look at a file shows a write that the ledger lacks.
        if store.kind == .loggedFolder,
          blob.writtenAt > machine.loop.lastUse(of: key, in: store.cache)?.milliseconds ?? .max
        {
          note(key, .used(WallTime(milliseconds: blob.writtenAt)))
          return .refused
        }
        let isLocked = store.lockedAt != nil && !(passesLock && store.isOlderThanLock(blob))
        guard !store.isUndeletable(blob, at: world.now), !isLocked else {
          for refused in [key, victim.key] { store.blobs[refused]?.neededAt = isLocked ? blob.neededAt : world.now }
          return .refused
        }
        delete(key, cause: key == victim.key ? .space : .reference)
        reports.noteDeletionForSpace(of: key, under: victim.limit)
        return .deleted(bytes: blob.bytes)
      } note: {
        note($0, $1)
      }
    }
  }

  func delete(_ key: Bytes, cause: Deletion.Cause) {
    if cause == .time { note(key, .gone) }
    guard let blob = store.blobs[key] else { return }
    world.oracle.note(Deletion(key: key, blob: blob, cause: cause, janitor: self))
    store.blobs[key] = nil
    if world.hasGrace, store.kind != .engine { store.trash.append(blob) }
  }

  private func listBuildCache() { buildCache = .listed(store.prunableBuildCache(at: world.now)) }

  private func pruneWhatIsDue() {
    guard case .due(let usedUntil) = buildCache else { return }
    for record in store.buildCache where record.usedAtMilliseconds <= usedUntil {
      world.oracle.notePrune(of: record, by: self)
    }
    store.buildCache.removeAll { $0.usedAtMilliseconds <= usedUntil }
    listBuildCache()
  }
}
