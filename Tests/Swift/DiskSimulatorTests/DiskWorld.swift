import DeliveryCore
import JanitorCore
import Primitives
import SidecarCore

/// Up to three machines with up to two disks each, and two caches whose keys they share. One step is two seconds.
final class DiskWorld {
  /// A fault that is planted on purpose.
  enum Mistake: CaseIterable {
    case forgetsTrash, reversesOrder, hidesFaults, countsHalf, forgetsReferrers
    case takesRecentEntries, countsNoNewLinks, obeysLockForEver, waitsForStore
    case overlooksSlowScan, skipsOldestOfLongPlan
  }

  static let begin: Int64 = 1_000_000_000
  static let stepMilliseconds: Int64 = 2_000
  static let cacheWithReferences = "a"
  private static let caches = ["a", "b"]
  private static let keyCount = 40
  private static let minRoundsPerStep = 5
  private static let maxRoundsPerStep = 40

  let mistake: Mistake?
  private(set) var machines: [SimulatedMachine] = []
  private(set) lazy var cluster = SimulatedCluster(self)
  private(set) lazy var oracle = DiskOracle(self)
  let hasGrace: Bool
  let hasReferences: Bool
  private var generator: SeededGenerator

  private(set) var now = begin

  var instant: Instant {
    Instant(wall: WallTime(milliseconds: now), steady: MonotonicTime(nanoseconds: 0).advanced(byMilliseconds: now))
  }
  var janitors: [SimulatedJanitor] { machines.flatMap(\.janitors) }

  var summary: String {
    let stores = machines[0].janitors.map { "\($0.store.kind) with \($0.rules.policy.given["size"] ?? "")" }
    let cutOff = machines.filter(\.isCutOff).map(\.name)
    let slow = machines.filter(\.isSlow).map(\.name)
    let rate = janitors[0].rules.policy.emitRate.map { "\($0)" } ?? "none"
    return
      "\(stores), references: \(hasReferences), grace: \(hasGrace), emit-rate: \(rate), cut off: \(cutOff), slow: \(slow)"
  }

  init(seed: UInt64, mistake: Mistake? = nil) throws {
    self.mistake = mistake
    generator = SeededGenerator(seed: seed)
    let machineCount = Int(seed % 3) + 1
    hasGrace = Int.random(in: 0..<3, using: &generator) == 0
    hasReferences = machineCount > 1 && Int.random(in: 0..<4, using: &generator) == 0
    try choosePolicies()
    let kinds = [pick([SimulatedStore.Kind.watchedFolder, .loggedFolder]), pick(SimulatedStore.Kind.allCases)]
    for number in 0..<machineCount {
      let machine = SimulatedMachine(name: "m\(number)", isAttached: number > 0)
      machine.disks = (0..<pick([1, 1, 2])).map { SimulatedDisk(id: "\(machine.name):/disk\($0)") }
      machine.rules = cluster.rules
      for (place, cache) in Self.caches.enumerated() {
        let disk = machine.disks[place % machine.disks.count]
        let store = SimulatedStore(cache: cache, kind: kinds[place], on: disk)
        disk.stores.append(store)
        machine.janitors.append(SimulatedJanitor(store, on: machine, in: self))
      }
      machines.append(machine)
    }
    for janitor in janitors { janitor.start() }
  }

  /// The caches on a disk have the same minimum, and each has a size limit of its own.
  private func choosePolicies() throws {
    let ofDisk = pick([["free=25%"], ["free=3000"], ["free=20%", "free-inodes=40%"], []])
    let minAge = pick([[], [], ["min-age=2m"]])
    let rate = pick(["", "", "", "", ",emit-rate=3"])
    for cache in Self.caches {
      let marks = pick([["high=2400"], ["high=2000", "low=1000", "hard=3000"]] + (ofDisk.isEmpty ? [] : [[], []]))
      let size = (marks + ofDisk + minAge).joined(separator: ";")
      let policy = try CachePolicy(flag: "\(cache):ttl=2h,window=10m,rules=k7;pin,size=\(size)\(rate)")
      cluster.rules[cache] = CacheRules(policy: policy)
    }
  }

  private func pick<Element>(_ elements: [Element]) -> Element { elements.randomElement(using: &generator)! }
  private func number(_ range: ClosedRange<Int64>) -> Int64 { .random(in: range, using: &generator) }
  private func anyKey() -> Bytes { Bytes("k\(number(0...Int64(Self.keyCount)))") }

  func step() {
    now += Self.stepMilliseconds
    for _ in 0..<number(0...4) { act() }
    if let machine = machines.first(where: \.isCutOff), number(0...15) == 0 { toggleConnection(of: machine) }
    if let machine = machines.first(where: \.isSlow), number(0...40) == 0 { machine.isSlow = false }
    cluster.expire()
    for janitor in janitors { janitor.prepare() }
    oracle.beginStep()
    for round in 0..<Self.maxRoundsPerStep {
      guard janitors.map({ $0.round() }).contains(true) || round < Self.minRoundsPerStep else { break }
    }
    for janitor in janitors {
      janitor.reportToCluster()
      let isPressed = janitor.store.measurement.isShort(under: janitor.rules.policy)
      if isPressed || number(0...20) == 0 { for store in janitor.store.disk.stores { store.trash = [] } }
    }
    // Each janitor now sees what its neighbour's trash has freed.
    for janitor in janitors { _ = janitor.round() }
    oracle.endStep()
  }

  // MARK: What happens

  private func act() {
    let janitor = pick(janitors)
    let disk = janitor.store.disk
    switch number(0...204) {
    case 0..<80: write(anyKey(), bytes: number(10...300), janitor)
    case 80..<82: leaveStrayFiles(in: janitor.store)
    case 82..<160: read(anyKey(), janitor)
    case 160..<166: for _ in 0..<12 { write(anyKey(), bytes: number(100...300), janitor) }
    case 166: write(anyKey(), bytes: 3_200, janitor)
    case 167..<174: disk.otherBytes = number(0...1) * number(0...disk.otherBytes + disk.freeBytes)
    case 174..<176: disk.otherInodes = number(0...min(50, disk.otherInodes + disk.freeInodes))
    case 176..<181: changePin(of: janitor.store.cache)
    case 181..<185: openOrClose(anyKey(), janitor.store)
    case 185..<189: build(janitor.store)
    case 189..<192: toggleConnection(of: janitor.machine)
    case 192..<194: restart(janitor.machine)
    case 194..<199: now += number(1...700) * 1_000
    case 199..<201: toggleLock(janitor)
    case 201..<203:
      janitor.machine.isSlow = true
      if number(0...1) == 0 { restart(janitor.machine) }
    default: now += 3_600_000
    }
  }

  /// A write fails on a full disk. No two uses have the same time.
  private func write(_ key: Bytes, bytes: Int64, _ janitor: SimulatedJanitor) {
    let store = janitor.store
    guard store.disk.freeBytes >= bytes, store.disk.freeInodes > 0 else { return }
    now += 1
    var blob = store.blobs[key] ?? Blob(bytes: bytes, writtenAt: now, usedAt: now)
    blob.bytes = bytes
    blob.writtenAt = now
    blob.usedAt = now
    blob.isLinkedIntoJob = store.kind == .watchedFolder && number(0...1) == 0
    store.blobs[key] = blob
    let isAction = hasReferences && store.cache == Self.cacheWithReferences && key.description.hasPrefix("k1")
    report(key, janitor, refs: isAction ? [Bytes("k\(number(20...39))")] : [])
  }

  private func read(_ key: Bytes, _ janitor: SimulatedJanitor) {
    guard janitor.store.blobs[key] != nil else { return }
    now += 1
    janitor.store.blobs[key]?.usedAt = now
    report(key, janitor, refs: nil)
  }

  private func report(_ key: Bytes, _ janitor: SimulatedJanitor, refs: [Bytes]?) {
    let cache = janitor.store.cache
    guard !janitor.machine.isCutOff, let blob = janitor.store.blobs[key] else { return }
    janitor.machine.hits[cache, default: [:]][key] = blob.usedAt
    cluster.noteUse(of: key, in: cache, bytes: blob.bytes, refs: refs, at: blob.usedAt)
    for ref in cluster.entries[cache]?[key]?.refs ?? [] {
      for other in janitors where other.store.cache == cache { other.store.blobs[ref]?.neededAt = now }
    }
  }

  /// Only the next walk shows that a file of a logged folder is free again.
  private func openOrClose(_ key: Bytes, _ store: SimulatedStore) {
    store.blobs[key]?.isOpen.toggle()
    if store.kind == .loggedFolder { store.blobs[key]?.neededAt = now }
  }

  private func toggleLock(_ janitor: SimulatedJanitor) {
    guard janitor.store.kind == .watchedFolder, !hasReferences else { return }
    if janitor.store.lockedAt == nil { janitor.store.lockedAt = now } else { janitor.endLock() }
  }

  private func leaveStrayFiles(in store: SimulatedStore) {
    guard store.kind != .engine else { return }
    store.strayBytes = number(0...1) * number(0...min(900, store.strayBytes + store.disk.freeBytes))
  }

  private func build(_ store: SimulatedStore) {
    let bytes = number(50...600)
    guard store.kind == .engine, store.disk.freeBytes >= bytes, store.disk.freeInodes > 0 else { return }
    now += 1
    store.buildCache.append(BuildCache.Record(usedAtMilliseconds: now, bytes: bytes))
  }

  private func changePin(of cache: String) {
    guard !machines[0].isCutOff else { return }
    if number(0...2) == 0 {
      cluster.rules[cache]?.pins = PinBook()
    } else {
      cluster.rules[cache]?.pins.insert(.key(anyKey()))
    }
    for machine in machines where !machine.isCutOff { machine.rules = cluster.rules }
  }

  /// Without the member, no machine has a cluster.
  private func toggleConnection(of machine: SimulatedMachine) {
    guard !machine.isAttached || !machines[0].isCutOff else { return }
    let isCutOff = !machine.isCutOff
    for affected in machine.isAttached ? [machine] : machines {
      affected.isCutOff = isCutOff
      affected.noticesOutage = number(0...2) > 0
      if affected.isAttached { affected.hits = [:] }
      if !isCutOff { catchUp(affected) }
    }
  }

  /// The sidecar hears the present rules, and reports what it has seen.
  private func catchUp(_ machine: SimulatedMachine) {
    machine.rules = cluster.rules
    for janitor in machine.janitors {
      janitor.reportToCluster()
      for key in janitor.store.blobs.keys.sorted() { report(key, janitor, refs: nil) }
    }
  }

  /// A member starts only with its cluster, and references that no file shows are known only from there.
  private func restart(_ machine: SimulatedMachine) {
    guard !machine.lacksStore || machine.isAttached && !hasReferences else { return }
    machine.loop = SpaceLoop()
    for janitor in machine.janitors {
      janitor.start()
      oracle.noteRestart(of: janitor)
    }
  }
}
