import DeliveryCore
import JanitorCore
import Primitives
import SidecarCore
import SpaceRule

struct Deletion {
  enum Cause {
    case time
    case space
    /// It refers to a blob that goes for space.
    case reference
  }

  let key: Bytes
  let blob: Blob
  let cause: Cause
  let janitor: SimulatedJanitor
}

/// Knows what is really on the disks, and checks the promises about space after each step.
final class DiskOracle {
  enum Promise: String {
    case onlyWhenShort = "1. nothing is deleted on a disk that is not short"
    case oldestFirst = "2. nothing is deleted before something older"
    case limitOrFault = "3. a limit holds, or doctor says why not"
    case truePreview = "4. a preview names what is deleted"
    case hardMark = "5. recent and locked entries go only below half of the minimum, and as far as that needs"
    case pinsAndReferences = "pins and references hold"
  }

  /// How often each check has had something to look at.
  struct Counts {
    var deletions = 0
    var deletionsWhileCutOff = 0
    var prunes = 0
    var faults = 0
    var previews = 0
    var recentDeletions = 0
    var deletionsPastLock = 0
    var deletionsBeforeScan = 0
  }

  /// Why a store may lose entries in this step.
  private struct Pressure {
    var isShort = false
    var isBelowHardMark = false
    var isTooLarge = false
    var isAboveHardMark = false
    /// A plan of an earlier step is still being carried out.
    var isLeftOver = false
  }

  /// The longest time for which a limit may be exceeded although old entries could go. A folder without the kernel's
  /// reports needs a walk first.
  private static let reactionMilliseconds = WalkPace.usualPause.milliseconds + 2 * DiskWorld.stepMilliseconds
  /// Without the store, a janitor first waits for its answers, and then for the order of use.
  private static let outageMilliseconds: Int64 = 20_000
  /// A use that the sidecar tells of counts only if it is this much later than the known one.
  private static let toleranceMilliseconds: Int64 = 1_000

  private(set) var violations: [(promise: Promise, text: String)] = []
  private(set) var counts = Counts()
  private unowned let world: DiskWorld
  /// All by root.
  private var pressures: [String: Pressure] = [:]
  private var previews: [String: Set<Bytes>] = [:]
  private var stepsExceeded: [String: Int64] = [:]
  /// The part of these in which something could have gone.
  private var stepsIdle: [String: Int64] = [:]
  private var earlierHolders: [String: [[Int64]]] = [:]
  /// By machine.
  private var stepsSinceOutage: [String: Int64] = [:]
  private var deleted: [(deletion: Deletion, use: Int64)] = []

  init(_ world: DiskWorld) { self.world = world }

  private func expect(_ promise: Promise, _ holds: Bool, _ text: @autoclosure () -> String) {
    if !holds { violations.append((promise, text())) }
  }

  // MARK: What is true

  /// The last use that this machine can know of.
  private func use(of key: Bytes, _ blob: Blob, _ janitor: SimulatedJanitor) -> Int64 {
    let cache = janitor.store.cache
    let reported = ([key] + world.cluster.referrers(of: key, in: cache)).map { one in
      let stored = world.cluster.entries[cache]?[one]?.storedUse ?? 0
      let isElsewhere = one == key && janitor.store.kind != .loggedFolder
      return max(isElsewhere ? 0 : stored, janitor.machine.hits[cache]?[one] ?? 0)
    }
    return reported.reduce(janitor.store.kind == .loggedFolder ? blob.writtenAt : blob.usedAt, max)
  }

  private func isPinned(_ key: Bytes, _ janitor: SimulatedJanitor) -> Bool {
    ([key] + world.cluster.referrers(of: key, in: janitor.store.cache)).contains(where: janitor.rules.isPinned)
  }

  /// The last uses of what could go. A blob that was once needed may count as used then.
  private func deletableUses(_ janitor: SimulatedJanitor, pastLock: Bool = false) -> [Int64] {
    let store = janitor.store
    guard janitor.own?.waitsForReferences != true else { return [] }
    let listingMilliseconds = Self.reactionMilliseconds + (lacksStore(janitor) ? Self.outageMilliseconds : 0)
    return store.blobs.compactMap { key, blob in
      let mayBeUnlisted = store.kind == .loggedFolder && world.now - blob.writtenAt < listingMilliseconds
      guard store.lockedAt == nil || pastLock && store.isOlderThanLock(blob) else { return nil }
      guard !store.isUndeletable(blob, at: world.now), !isPinned(key, janitor), !mayBeUnlisted else { return nil }
      return max(use(of: key, blob, janitor), blob.usedAt, blob.neededAt)
    }
  }

  private func deletableUses(besideAndIn janitor: SimulatedJanitor, pastLock: Bool = false) -> [Int64] {
    janitor.machine.janitors.filter { $0.store.disk === janitor.store.disk }.flatMap { one in
      deletableUses(one, pastLock: pastLock) + one.store.prunableBuildCache(at: world.now).map(\.usedAtMilliseconds)
    }
  }

  // MARK: Deletions

  func beginStep() {
    previews = [:]
    for machine in world.machines {
      stepsSinceOutage[machine.name] = machine.lacksStore ? 0 : stepsSinceOutage[machine.name].map { $0 + 1 }
    }
    for janitor in world.janitors {
      let policy = janitor.rules.policy
      var pressure = janitor.own?.hasVictims == true ? pressures[janitor.store.root] ?? Pressure() : Pressure()
      pressure.isLeftOver = janitor.own?.hasVictims == true
      let bytes = max(janitor.store.bytes, janitor.own?.ledger.totalBytes ?? 0) + janitor.store.strayBytes
      if janitor.store.disk.isShort(under: policy) { pressure.isShort = true }
      if janitor.store.disk.isBelowHardMark(under: policy) { pressure.isBelowHardMark = true }
      if bytes > policy.size?.highBytes ?? .max { pressure.isTooLarge = true }
      if bytes > policy.size?.hardBytes ?? .max { pressure.isAboveHardMark = true }
      pressures[janitor.store.root] = pressure
    }
    for machine in world.machines { preview(machine) }
  }

  func note(_ deletion: Deletion) {
    let janitor = deletion.janitor
    let name = "\(deletion.key) in \(janitor.store.root)"
    expect(.pinsAndReferences, !janitor.rules.isPinned(deletion.key), "\(name) is pinned")
    switch deletion.cause {
    case .reference: break
    case .time:
      let idle = world.now - deletion.blob.usedAt
      expect(.onlyWhenShort, idle >= janitor.rules.policy.ttlMilliseconds, "\(name) has expired early")
    case .space:
      let referrers = world.cluster.referrers(of: deletion.key, in: janitor.store.cache)
      expect(.pinsAndReferences, referrers.allSatisfy { janitor.store.blobs[$0] == nil }, "\(name) is needed")
      deleted.append((deletion, use(of: deletion.key, deletion.blob, janitor)))
      counts.deletions += 1
      if !janitor.hasScanned { counts.deletionsBeforeScan += 1 }
      if janitor.machine.isCutOff { counts.deletionsWhileCutOff += 1 }
    }
  }

  func notePrune(of record: BuildCache.Record, by janitor: SimulatedJanitor) {
    let time = record.usedAtMilliseconds
    let blob = Blob(bytes: record.bytes, writtenAt: time, usedAt: time)
    deleted.append((Deletion(key: Self.key(of: record), blob: blob, cause: .space, janitor: janitor), time))
    counts.prunes += 1
  }

  private static func key(of record: BuildCache.Record) -> Bytes { Bytes("build cache \(record.usedAtMilliseconds)") }

  func noteRestart(of janitor: SimulatedJanitor) {
    stepsExceeded = stepsExceeded.filter { !$0.key.hasPrefix(janitor.store.root) }
  }

  func endStep() {
    for (deletion, use) in deleted { check(deletion, use: use) }
    for (root, expected) in previews {
      let actual = Set(deleted.filter { $0.deletion.janitor.store.root == root }.map(\.deletion.key))
      expect(.truePreview, actual == expected, "\(root): \(expected.sorted()) were named, and \(actual.sorted()) went")
      if !expected.isEmpty { counts.previews += 1 }
    }
    deleted = []
    for janitor in world.janitors { checkLimits(of: janitor) }
  }

  private func check(_ deletion: Deletion, use: Int64) {
    let janitor = deletion.janitor
    let policy = janitor.rules.policy
    let name = "\(deletion.key) in \(janitor.store.root)"
    let pressure = pressures[janitor.store.root] ?? Pressure()
    let isOld = world.now - use + Self.toleranceMilliseconds >= policy.size?.minAgeMilliseconds ?? 0
    // The uses of a logged folder are lost during an outage.
    let knowsOrder = janitor.store.kind != .loggedFolder || !lacksStore(janitor)
    let mayGoForSize = pressure.isAboveHardMark || pressure.isTooLarge && (isOld || !knowsOrder || pressure.isLeftOver)
    expect(.onlyWhenShort, pressure.isShort || mayGoForSize, "\(name) has gone without a need")
    checkHardMark(deletion, pressure, mayGoForSize: mayGoForSize)
    let isOversized = mayGoForSize && deletion.blob.bytes > policy.size?.highBytes ?? .max
    let isPlanUnderWay = pressure.isLeftOver || janitor.own?.hasVictims == true
    guard knowsOrder, !isOversized, !isPlanUnderWay else { return }
    // With `emit-rate`, each store goes through its part of the plan at its own pace.
    let isOrderOfStore = mayGoForSize || policy.emitRate != nil || lacksStore(janitor)
    let oldest = (isOrderOfStore ? deletableUses(janitor) : deletableUses(besideAndIn: janitor)).min() ?? .max
    let isPrunedEarly = policy.emitRate != nil && deletion.key.hasPrefix("build")
    expect(
      .oldestFirst, isPrunedEarly || use - Self.toleranceMilliseconds <= oldest,
      "\(name) has gone, and something stays that is older by \(use - oldest) ms")
  }

  private func checkHardMark(_ deletion: Deletion, _ pressure: Pressure, mayGoForSize: Bool) {
    let store = deletion.janitor.store
    let name = "\(deletion.key) in \(store.root)"
    if store.lockedAt != nil {
      counts.deletionsPastLock += 1
      let isBeyond = pressure.isBelowHardMark || pressure.isAboveHardMark
      expect(.hardMark, isBeyond && store.isOlderThanLock(deletion.blob), "\(name) has gone in spite of a lock")
    }
    let knownUse = store.kind == .loggedFolder ? deletion.blob.writtenAt : deletion.blob.usedAt
    let isRecent = world.now - knownUse < FreeSpaceFloor.sparedMilliseconds
    guard isRecent, !mayGoForSize, !(pressure.isLeftOver && store.kind == .loggedFolder) else { return }
    counts.recentDeletions += 1
    expect(.hardMark, pressure.isBelowHardMark, "\(name) was used \(world.now - knownUse) ms ago")
    let policy = deletion.janitor.rules.policy
    let hasOtherCause = policy.freeInodes != nil || world.hasReferences || hasOtherPlans(on: store.disk)
    guard !hasOtherCause, let floor = policy.freeSpace?.bytes(ofDisk: SimulatedDisk.totalBytes) else { return }
    let largest = deleted.map(\.deletion.blob.bytes).max() ?? 0
    expect(
      .hardMark, store.disk.availableBytes - largest < floor * 9 / 16, "\(name) has gone, and less would have done")
  }

  private func hasOtherPlans(on disk: SimulatedDisk) -> Bool {
    disk.stores.compactMap { pressures[$0.root] }.contains { $0.isTooLarge || $0.isLeftOver }
  }

  /// The store does not answer in time, or has not done so since it is back.
  private func lacksStore(_ janitor: SimulatedJanitor) -> Bool {
    stepsSinceOutage[janitor.machine.name, default: .max] < Self.outageMilliseconds / DiskWorld.stepMilliseconds
  }

  // MARK: Previews

  /// `watch` shows a preview before a trash or stray files have come, for stores whose uses it hears itself. It names no entries for
  /// inodes.
  private func preview(_ machine: SimulatedMachine) {
    guard !lacksStore(machine.janitors[0]), !world.hasReferences else { return }
    for disk in machine.disks where disk.trash.isEmpty && disk.stores.allSatisfy({ $0.strayBytes == 0 }) {
      let janitors = machine.janitors.filter { $0.store.disk === disk }
      let policy = janitors[0].rules.policy
      let isInOrder = janitors.allSatisfy { $0.store.kind != .loggedFolder && $0.store.lockedAt == nil }
      guard isInOrder, policy.emitRate == nil, !disk.lacks(.inodes, under: policy) else { continue }
      preview(janitors)
    }
  }

  private func preview(_ janitors: [SimulatedJanitor]) {
    var forecast = SpaceForecast()
    var listings: [(store: SpacePlan.Store, candidates: [(key: Bytes, candidate: SpaceCandidate)])] = []
    for janitor in janitors {
      var store = SpaceForecast.store(under: janitor.rules.policy)
      var candidates = janitor.store.blobs.map { key, blob in
        let candidate = SpaceCandidate(
          UseOrder.Rank(usedMilliseconds: blob.usedAt, name: 0),
          UseOrder.Gain(folderBytes: blob.bytes, diskBytes: blob.bytes),
          isPinned: janitor.rules.isPinned(key), isUndeletable: janitor.store.isUndeletable(blob, at: world.now))
        return (key: key, candidate: candidate)
      }
      if janitor.store.disk.isShort(under: janitor.rules.policy) {
        candidates += janitor.store.prunableBuildCache(at: world.now).map {
          (
            Self.key(of: $0),
            SpaceCandidate($0.rank(), .init(diskBytes: $0.bytes), isPinned: false, isUndeletable: false)
          )
        }
      }
      for one in candidates { store.add(one.candidate, now: world.now) }
      forecast.add(store, of: janitor.rules.policy, on: janitor.store.measurement)
      listings.append((store, candidates))
    }
    for (janitor, listing) in zip(janitors, listings) {
      guard let outcome = forecast.outcome(for: janitor.store.cache, now: world.now) else { continue }
      let verdict = SpaceVerdict(outcome.decision, for: listing.store, now: world.now)
      previews[janitor.store.root] = Set(listing.candidates.filter { verdict.takes($0.candidate) }.map(\.key))
    }
  }

  // MARK: Limits

  private func checkLimits(of janitor: SimulatedJanitor) {
    let store = janitor.store
    let policy = janitor.rules.policy
    let keepsOnlyHardMark = lacksStore(janitor) || policy.size?.minAgeMilliseconds != 0
    let markBytes = (keepsOnlyHardMark ? policy.size?.hardBytes : policy.size?.highBytes) ?? .max
    let undeletableBytes = store.blobs.values.filter { store.isUndeletable($0, at: world.now) }.reduce(0) {
      $0 + $1.bytes
    }
    // If even an empty rest would not reach the limit, the limit applies to the rest alone.
    let isSizeHopeless = undeletableBytes + store.strayBytes > policy.size?.lowBytes ?? 0
    let isOld = { [world] (use: Int64) in world.now - use > FreeSpaceFloor.sparedMilliseconds }
    let ofSize = janitor.notices.filter { $0.text.contains("size limit") }
    check("size", of: janitor, isExceeded: store.bytes + store.strayBytes > markBytes, ofSize) {
      !isSizeHopeless && store.lockedAt == nil && deletableUses(janitor).contains(where: isOld)
    }
    for resource in DiskResource.allCases {
      let notices = janitor.notices.filter { $0.text.contains(resource == .bytes ? "minimum free" : "free inodes") }
      check("\(resource)", of: janitor, isExceeded: store.disk.lacks(resource, under: policy), notices) {
        deletableUses(besideAndIn: janitor).contains(where: isOld)
      }
      let faults = notices.filter { $0.mark == "fault" }
      check("half of \(resource)", of: janitor, isExceeded: store.disk.lacks(resource, under: policy, share: 2), faults)
      {
        !deletableUses(besideAndIn: janitor, pastLock: true).isEmpty
      }
    }
    if let notice = janitor.notices.first(where: { $0.text.contains("minimum") }) { checkCause(notice, of: janitor) }
  }

  private func check(
    _ limit: String, of janitor: SimulatedJanitor, isExceeded: Bool, _ notices: [JanitorCensus.Notice],
    couldDelete: () -> Bool
  ) {
    let name = "\(janitor.store.root) \(limit)"
    stepsExceeded[name] = isExceeded ? stepsExceeded[name, default: 0] + 1 : nil
    let time = (stepsExceeded[name, default: 0] - 1) * DiskWorld.stepMilliseconds
    counts.faults += notices.count
    // A logged folder's ledger has the sizes of the last walk. After an outage, the high mark counts again.
    let mayLag = limit == "size" && (janitor.own?.ledger.totalBytes ?? 0 > janitor.store.bytes || lacksStore(janitor))
    expect(.limitOrFault, isExceeded || mayLag || notices.isEmpty, "\(name) is kept, but doctor says \(notices)")
    // A size limit waits for the first scan, and a listing with references for a slow store.
    let hasLateListings = janitor.store.kind == .loggedFolder && world.hasReferences && lacksStore(janitor)
    if limit == "size", !janitor.hasScanned || hasLateListings { stepsExceeded[name] = nil }
    let reaction = Self.reactionMilliseconds + (lacksStore(janitor) ? Self.outageMilliseconds : 0)
    if time >= LimitWatch.delayMilliseconds + reaction {
      expect(.limitOrFault, !notices.isEmpty, "\(name) is exceeded without a word")
    }
    let isPaced = janitor.rules.policy.emitRate != nil || world.hasReferences && lacksStore(janitor)
    stepsIdle[name] = isExceeded && !isPaced && couldDelete() ? stepsIdle[name, default: 0] + 1 : nil
    let idleTime = (stepsIdle[name, default: 0] - 1) * DiskWorld.stepMilliseconds
    expect(.limitOrFault, min(time, idleTime) < reaction, "\(name) is exceeded, although entries could go")
  }

  /// The first that the fault names must be what holds by far the most.
  private func checkCause(_ fault: JanitorCensus.Notice, of janitor: SimulatedJanitor) {
    let janitors = janitor.machine.janitors.filter { $0.store.disk === janitor.store.disk }
    let areLedgersFresh = janitors.allSatisfy { $0.own?.ledger.totalBytes ?? $0.store.bytes == $0.store.bytes }
    guard areLedgersFresh, !world.hasReferences, janitor.rules.policy.emitRate == nil else { return }
    var holders = [(what: "other files", bytes: janitor.store.disk.otherBytes + janitor.store.disk.trashBytes)]
    holders.append(("build cache", janitors.reduce(0) { $0 + $1.store.buildCacheBytes }))
    for one in janitors {
      holders.append(("stray files of \(one.store.root)", one.store.strayBytes))
      let pinnedBytes = one.store.blobs.filter { one.rules.isPinned($0.key) }.values.reduce(0) { $0 + $1.bytes }
      holders += [
        ("pinned entries of \(one.store.root)", pinnedBytes),
        ("entries of \(one.store.root)", one.store.bytes - pinnedBytes),
      ]
    }
    holders.sort { $0.bytes > $1.bytes }
    // A janitor has its neighbours' figures from their last account.
    let sizes = holders.map(\.bytes)
    let earlier = earlierHolders[janitor.store.root, default: []]
    earlierHolders[janitor.store.root] = earlier.suffix(2) + [sizes]
    guard earlier == [sizes, sizes, sizes] else { return }
    guard holders[0].bytes > 2 * holders[1].bytes else { return }
    let first = fault.text.split(separator: "held by ").last?.prefix { $0 != ";" } ?? ""
    expect(
      .limitOrFault, first.contains(holders[0].what), "\(holders[0].what) hold most, but doctor says: \(fault.text)")
  }
}
