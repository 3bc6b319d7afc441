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

  var name: String { "\(key) in \(janitor.store.root)" }
  var isPrune: Bool { key.hasPrefix("build") }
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

  private typealias Violation = (promise: Promise, text: String)

  /// An entry that a slow plan has passed over. It has to go before that plan ends.
  private struct PassedEntry {
    let key: Bytes
    let use: Int64
    let model: StoreModel
    var waitedSteps = 0
  }

  /// An entry that could not go is tried again within this time.
  private static let retryMilliseconds: Int64 = 60_000
  /// A use that the sidecar tells of counts only if it is this much later than the known one.
  private static let toleranceMilliseconds: Int64 = 1_000

  private(set) var violations: [(promise: Promise, text: String)] = []
  private(set) var counts = Counts()
  private unowned let world: DiskWorld
  /// All by root.
  private let models: [String: StoreModel]
  private var previews: [String: Set<Bytes>] = [:]
  private var stepsExceeded: [String: Int64] = [:]
  /// The part of these in which something could have gone.
  private var stepsIdle: [String: Int64] = [:]
  private var earlierHolders: [String: [[Int64]]] = [:]
  private var passedEntries: [PassedEntry] = []
  private var deleted: [(deletion: Deletion, use: Int64)] = []

  init(_ world: DiskWorld) {
    self.world = world
    models = Dictionary(uniqueKeysWithValues: world.janitors.map { ($0.store.root, StoreModel($0)) })
  }

  private func expect(_ promise: Promise, _ holds: Bool, _ text: @autoclosure () -> String) {
    if !holds { violations.append((promise, text())) }
  }

  // MARK: What is true

  private func model(of janitor: SimulatedJanitor) -> StoreModel { models[janitor.store.root]! }
  private func models(on disk: SimulatedDisk) -> [StoreModel] { disk.stores.compactMap { models[$0.root] } }

  private func deletableUses(besideAndIn janitor: SimulatedJanitor, pastLock: Bool = false) -> [Int64] {
    models(on: janitor.store.disk).flatMap { model -> [Int64] in
      let ofBuildCache = model.janitor.store.prunableBuildCache(at: world.now).map(\.usedAtMilliseconds)
      return Array(model.deletableUses(pastLock: pastLock).values) + ofBuildCache
    }
  }

  // MARK: Deletions

  func beginStep() {
    previews = [:]
    for model in models.values { model.beginStep() }
    for machine in world.machines { preview(machine) }
  }

  func note(_ deletion: Deletion) {
    let janitor = deletion.janitor
    let name = deletion.name
    expect(.pinsAndReferences, !janitor.rules.isPinned(deletion.key), "\(name) is pinned")
    model(of: janitor).noteDeletion(of: deletion.key)
    switch deletion.cause {
    case .reference: break
    case .time:
      let idle = world.now - deletion.blob.usedAt
      expect(.onlyWhenShort, idle >= janitor.rules.policy.ttlMilliseconds, "\(name) has expired early")
    case .space:
      let referrers = world.cluster.referrers(of: deletion.key, in: janitor.store.cache)
      expect(.pinsAndReferences, referrers.allSatisfy { janitor.store.blobs[$0] == nil }, "\(name) is needed")
      deleted.append((deletion, model(of: janitor).use(of: deletion.key, deletion.blob)))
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
    passedEntries.removeAll { $0.model.janitor === janitor }
  }

  func endStep() {
    checkPassedEntries()
    for (deletion, use) in deleted { check(deletion, use: use) }
    for (root, expected) in previews {
      let actual = Set(deleted.filter { $0.deletion.janitor.store.root == root }.map(\.deletion.key))
      expect(.truePreview, actual == expected, "\(root): \(expected.sorted()) were named, and \(actual.sorted()) went")
      if !expected.isEmpty { counts.previews += 1 }
    }
    for janitor in world.janitors { checkLimits(of: janitor) }
    deleted = []
  }

  /// A deletion is right if a plan could have chosen it, now or at a moment whose plan may still be under way.
  private func check(_ deletion: Deletion, use: Int64) {
    let model = model(of: deletion.janitor)
    let store = deletion.janitor.store
    if store.lockedAt != nil { counts.deletionsPastLock += 1 }
    let moments = model.planMoments
    let possible = moments.filter { objection(to: deletion, use: use, plannedAt: $0) == nil }
    if possible.isEmpty, let now = moments.last, let violation = objection(to: deletion, use: use, plannedAt: now) {
      return violations.append(violation)
    }
    let isForSize = possible.contains { mayGoForSize(deletion, use: use, plannedAt: $0) }
    if !isForSize, isRecent(deletion, at: world.now) { checkNeedForRecentEntry(deletion) }
    let isOversized = isForSize && deletion.blob.bytes > deletion.janitor.rules.policy.size?.highBytes ?? .max
    let sincePlan = moments.drop { $0.time < possible[0].time }
    guard sincePlan.allSatisfy(\.knowsOrder), !isOversized else { return }
    if isForSize || model.isPaced {
      // Each store goes through its part of a slow plan at its own pace.
      checkOrderInStore(deletion, use: use, during: sincePlan)
    } else {
      expectNothingOlder(than: deletion, use: use, among: deletableUses(besideAndIn: deletion.janitor))
    }
  }

  private func objection(to deletion: Deletion, use: Int64, plannedAt moment: StoreModel.Moment) -> Violation? {
    let store = deletion.janitor.store
    let isForSize = mayGoForSize(deletion, use: use, plannedAt: moment)
    let wasThere = deletion.isPrune || moment.blobs[deletion.key] != nil
    guard wasThere, moment.isShort || isForSize else {
      return (.onlyWhenShort, "\(deletion.name) has gone without a need")
    }
    let mayPassLock = (moment.isBelowHardMark || moment.isAboveHardMark) && store.isOlderThanLock(deletion.blob)
    if store.lockedAt != nil, !mayPassLock { return (.hardMark, "\(deletion.name) has gone in spite of a lock") }
    let mayBeRecent = isForSize || moment.isBelowHardMark
    if isRecent(deletion, at: moment.time), !mayBeRecent { return (.hardMark, "\(deletion.name) was used recently") }
    return nil
  }

  private func mayGoForSize(_ deletion: Deletion, use: Int64, plannedAt moment: StoreModel.Moment) -> Bool {
    let minAge = deletion.janitor.rules.policy.size?.minAgeMilliseconds ?? 0
    let isOld = world.now - use + Self.toleranceMilliseconds >= minAge
    let mayBeOld = isOld || !model(of: deletion.janitor).knowsOrder
    return moment.isAboveHardMark || moment.isTooLarge && mayBeOld
  }

  private func isRecent(_ deletion: Deletion, at time: Int64) -> Bool {
    let knownUse = deletion.janitor.store.kind == .loggedFolder ? deletion.blob.writtenAt : deletion.blob.usedAt
    return time - knownUse < FreeSpaceFloor.sparedMilliseconds
  }

  private func checkNeedForRecentEntry(_ deletion: Deletion) {
    counts.recentDeletions += 1
    let disk = deletion.janitor.store.disk
    let policy = deletion.janitor.rules.policy
    let hasOtherPlans = models(on: disk).contains {
      $0.planMoments.contains(where: \.isTooLarge) || $0.planMoments.dropLast().contains(where: \.isShort)
    }
    let hasOtherCause = policy.freeInodes != nil || world.hasReferences || hasOtherPlans
    guard !hasOtherCause, let floor = policy.freeSpace?.bytes(ofDisk: SimulatedDisk.totalBytes) else { return }
    let largest = deleted.map(\.deletion.blob.bytes).max() ?? 0
    expect(
      .hardMark, disk.availableBytes - largest < floor * 9 / 16, "\(deletion.name) has gone, and less would have done")
  }

  // MARK: The order

  private func expectNothingOlder(than deletion: Deletion, use: Int64, among others: [Int64]) {
    let oldest = others.min() ?? .max
    expect(
      .oldestFirst, use - Self.toleranceMilliseconds <= oldest,
      "\(deletion.name) has gone, and something stays that is older by \(use - oldest) ms")
  }

  private func checkOrderInStore(_ deletion: Deletion, use: Int64, during moments: ArraySlice<StoreModel.Moment>) {
    let model = model(of: deletion.janitor)
    // An engine prunes its build cache at once, whatever holds the entries back.
    if model.isPaced, deletion.isPrune { return }
    let others = model.deletableUses().filter { entry in moments.allSatisfy { $0.deletable.contains(entry.key) } }
    // These uses come with the store's answer about a batch, when the order within the plan is fixed.
    let learnsUsesLate = model.isLogged || model.hasReferences
    // A slow plan may still take an entry that was used meanwhile. Older entries must then go before that plan ends.
    let isUsedSincePlan = moments.contains { $0.blobs[deletion.key] != nil && $0.time < use }
    guard model.isPaced, learnsUsesLate || isUsedSincePlan else {
      return expectNothingOlder(than: deletion, use: use, among: Array(others.values))
    }
    for (key, olderUse) in others where olderUse < use - Self.toleranceMilliseconds {
      passedEntries.append(PassedEntry(key: key, use: olderUse, model: model))
    }
  }

  private func checkPassedEntries() {
    passedEntries.removeAll { !$0.model.knowsOrder || $0.model.deletableUses()[$0.key] != $0.use }
    for (place, entry) in passedEntries.enumerated() {
      passedEntries[place].waitedSteps += 1
      expect(
        .oldestFirst, entry.waitedSteps < entry.model.planSteps,
        "\(entry.key) in \(entry.model.janitor.store.root) stays, and something newer has gone")
    }
  }

  // MARK: Previews

  /// `watch` shows a preview before a trash or stray files have come, for stores whose uses it hears itself. It names no entries for
  /// inodes.
  private func preview(_ machine: SimulatedMachine) {
    guard !model(of: machine.janitors[0]).lacksStore, !world.hasReferences else { return }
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
    let keepsOnlyHardMark = model(of: janitor).lacksStore || policy.size?.minAgeMilliseconds != 0
    let markBytes = (keepsOnlyHardMark ? policy.size?.hardBytes : policy.size?.highBytes) ?? .max
    let isOld = { [world] (use: Int64) in world.now - use > FreeSpaceFloor.sparedMilliseconds }
    // A deletion may end the excess that the last walk has shown, while newer files make another one.
    let hasDeleted = deleted.contains { $0.deletion.janitor === janitor }
    if hasDeleted, model(of: janitor).leastListedBytes + store.strayBytes <= markBytes {
      stepsExceeded["\(store.root) size"] = nil
    }
    let ofSize = janitor.notices.filter { $0.text.contains("size limit") }
    check("size", of: janitor, isExceeded: store.bytes + store.strayBytes > markBytes, ofSize) {
      couldShrink(janitor, towards: markBytes)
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

  private func couldShrink(_ janitor: SimulatedJanitor, towards markBytes: Int64) -> Bool {
    guard let marks = janitor.rules.policy.size else { return false }
    let store = janitor.store
    let model = model(of: janitor)
    let deletable = model.deletableUses(pastLock: store.bytes + store.strayBytes > marks.hardBytes)
    var deletableBytes: Int64 = 0
    var undeletableBytes = store.strayBytes
    for (key, blob) in store.blobs {
      if deletable[key] != nil, world.now - blob.neededAt > Self.retryMilliseconds {
        deletableBytes += blob.bytes
      } else if !model.isPinned(key) || store.isUndeletable(blob, at: world.now) {
        undeletableBytes += blob.bytes
      }
    }
    // If even an empty rest would not reach the limit, the limit applies to the rest alone.
    return deletableBytes > (undeletableBytes > marks.lowBytes ? markBytes : 0)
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
    let model = model(of: janitor)
    let mayLag = limit == "size" && (model.mostListedBytes > janitor.store.bytes || model.lacksStore)
    expect(.limitOrFault, isExceeded || mayLag || notices.isEmpty, "\(name) is kept, but doctor says \(notices)")
    let reaction = model.reactionMilliseconds
    if time >= LimitWatch.delayMilliseconds + reaction {
      expect(.limitOrFault, !notices.isEmpty, "\(name) is exceeded without a word")
    }
    // A slow plan may lose against a writer, but it has to go on.
    let isCatchingUp = model.isPaced && deleted.contains { $0.deletion.janitor.store.disk === janitor.store.disk }
    stepsIdle[name] = isExceeded && !isCatchingUp && couldDelete() ? stepsIdle[name, default: 0] + 1 : nil
    let idleTime = (stepsIdle[name, default: 0] - 1) * DiskWorld.stepMilliseconds
    expect(.limitOrFault, min(time, idleTime) < reaction, "\(name) is exceeded, although entries could go")
  }

  /// The first that the fault names must be what holds by far the most.
  private func checkCause(_ fault: JanitorCensus.Notice, of janitor: SimulatedJanitor) {
    let janitors = janitor.machine.janitors.filter { $0.store.disk === janitor.store.disk }
    let areLedgersFresh = models(on: janitor.store.disk).allSatisfy {
      $0.janitor.hasScanned && $0.leastListedBytes == $0.mostListedBytes
    }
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
    // The account may show a file that has come and gone within this step.
    let hasDeleted = deleted.contains { $0.deletion.janitor.store.disk === janitor.store.disk }
    guard !hasDeleted, holders[0].bytes > 2 * holders[1].bytes else { return }
    let first = fault.text.split(separator: "held by ").last?.prefix { $0 != ";" } ?? ""
    expect(
      .limitOrFault, first.contains(holders[0].what), "\(holders[0].what) hold most, but doctor says: \(fault.text)")
  }
}
