import DeliveryCore
import Primitives
import SidecarCore

/// What the oracle knows of one store, now and in the last steps. It comes from the simulated world alone, and never from the
/// state of the janitor, which could then excuse its own mistakes.
final class StoreModel {
  /// The store at the beginning of one step, when a plan may have been made.
  struct Moment {
    let time: Int64
    let isShort: Bool
    let isBelowHardMark: Bool
    let isTooLarge: Bool
    let isAboveHardMark: Bool
    let knowsOrder: Bool
    let blobs: [Bytes: Blob]
    let deletable: Set<Bytes>
  }

  /// The longest time for which a limit may be exceeded although entries could go. A folder without the kernel's reports
  /// needs a walk first.
  private static let reactionMilliseconds = WalkPace.usualPause.milliseconds + 2 * DiskWorld.stepMilliseconds
  /// Without the store, a janitor first waits for its answers, and then for the order of use.
  private static let outageMilliseconds: Int64 = 20_000
  /// Enough to delete all entries of a store at the `emit-rate`, or with a late answer for each batch.
  private static let slowPlanSteps = 15
  /// Enough with both delays.
  private static let slowestPlanSteps = 45
  /// While a limit is exceeded, a janitor asks at least once a minute whether pinned entries still need a blob.
  private static let pinCheckSteps = 35

  unowned let janitor: SimulatedJanitor
  /// The latest is the last.
  private var moments: [Moment] = []
  private var stepsSinceOutage: Int?
  private var stepsSinceCut: Int?
  /// The blobs that a pinned entry has referred to under `rulesOfPins`, with the steps of shortage since then.
  private var formerlyPinned: [Bytes: Int] = [:]
  private var rulesOfPins: CacheRules?
  /// When each key was last deleted. The moments miss a deletion if the key is written again before the next one.
  private var deletedAt: [Bytes: Int64] = [:]

  init(_ janitor: SimulatedJanitor) { self.janitor = janitor }

  private var store: SimulatedStore { janitor.store }
  private var world: DiskWorld { janitor.world }
  private var policy: CachePolicy { janitor.rules.policy }
  var isLogged: Bool { store.kind == .loggedFolder }
  var hasReferences: Bool { world.hasReferences && store.cache == DiskWorld.cacheWithReferences }

  func beginStep() {
    stepsSinceOutage = janitor.machine.lacksStore ? 0 : stepsSinceOutage.map { $0 + 1 }
    stepsSinceCut = janitor.machine.isCutOff ? 0 : stepsSinceCut.map { $0 + 1 }
    if hasReferences { followPins() }
    let bytes = mostListedBytes + store.strayBytes
    let moment = Moment(
      time: world.now, isShort: store.disk.isShort(under: policy),
      isBelowHardMark: store.disk.isBelowHardMark(under: policy), isTooLarge: bytes > policy.size?.highBytes ?? .max,
      isAboveHardMark: bytes > policy.size?.hardBytes ?? .max, knowsOrder: knowsOrder, blobs: store.blobs,
      deletable: Set(deletableUses().keys))
    moments.append(moment)
    if moments.count > Self.slowestPlanSteps { moments.removeFirst() }
  }

  func noteDeletion(of key: Bytes) { deletedAt[key] = world.now }

  private func followPins() {
    if rulesOfPins != janitor.rules { formerlyPinned = [:] }
    rulesOfPins = janitor.rules
    let isAsking = store.disk.isShort(under: policy) && !lacksStore
    formerlyPinned = formerlyPinned.mapValues { isAsking ? $0 + 1 : 0 }
    formerlyPinned = formerlyPinned.filter { store.blobs[$0.key] != nil && $0.value < Self.pinCheckSteps }
    for key in store.blobs.keys where isPinned(key) { formerlyPinned[key] = 0 }
    for key in formerlyPinned.keys { store.blobs[key]?.neededAt = world.now }
  }

  // MARK: Delays

  private static func steps(in milliseconds: Int64) -> Int { Int(milliseconds / DiskWorld.stepMilliseconds) }

  /// The store does not answer in time, or has not done so since it is back.
  var lacksStore: Bool { stepsSinceOutage ?? .max < Self.steps(in: Self.outageMilliseconds) }
  /// Only the cluster knows which entries need a blob, so nothing goes without it.
  var waitsForReferences: Bool { hasReferences && stepsSinceCut ?? .max < Self.steps(in: Self.outageMilliseconds) }
  /// The uses of a logged folder are lost during an outage.
  var knowsOrder: Bool { !isLogged || !lacksStore }
  var reactionMilliseconds: Int64 { Self.reactionMilliseconds + (lacksStore ? Self.outageMilliseconds : 0) }
  var isPaced: Bool { policy.emitRate != nil || lacksStore }

  /// How many steps a plan may take.
  var planSteps: Int {
    let hasHadOutage = stepsSinceOutage ?? .max < Self.slowPlanSteps
    if policy.emitRate != nil, hasHadOutage { return Self.slowestPlanSteps }
    return isPaced ? Self.slowPlanSteps : 1
  }

  /// The moments whose plan may still be under way.
  var planMoments: ArraySlice<Moment> { moments.suffix(planSteps) }

  // MARK: Sizes

  /// The janitor of a logged folder has the sizes of its last walk, which was at one of these moments.
  private var listingMoments: ArraySlice<Moment> {
    moments.suffix(isLogged ? Self.steps(in: reactionMilliseconds) + 1 : 0)
  }

  var mostListedBytes: Int64 {
    let listings = listingMoments
    return store.blobs.reduce(0) { sum, entry in
      sum + listings.reduce(entry.value.bytes) { max($0, $1.blobs[entry.key]?.bytes ?? 0) }
    }
  }

  /// What the janitor must have seen by now.
  var leastListedBytes: Int64 {
    let listings = listingMoments
    let listed = store.blobs.filter { deletedAt[$0.key] ?? .min < listings.first?.time ?? .max }
    return listed.reduce(0) { sum, entry in
      sum + listings.reduce(entry.value.bytes) { min($0, $1.blobs[entry.key]?.bytes ?? 0) }
    }
  }

  // MARK: Entries

  /// The last use that this machine can know of.
  func use(of key: Bytes, _ blob: Blob) -> Int64 {
    let cache = store.cache
    let reported = ([key] + world.cluster.referrers(of: key, in: cache)).map { one in
      let stored = world.cluster.entries[cache]?[one]?.storedUse ?? 0
      let isElsewhere = one == key && !isLogged
      return max(isElsewhere ? 0 : stored, janitor.machine.hits[cache]?[one] ?? 0)
    }
    return reported.reduce(isLogged ? blob.writtenAt : blob.usedAt, max)
  }

  func isPinned(_ key: Bytes) -> Bool {
    ([key] + world.cluster.referrers(of: key, in: store.cache)).contains(where: janitor.rules.isPinned)
  }

  /// A blob can go only after its referrers in this store.
  private func hasUndeletableReferrer(_ key: Bytes) -> Bool {
    let referrers = world.cluster.referrers(of: key, in: store.cache).compactMap { store.blobs[$0] }
    return referrers.contains { store.isUndeletable($0, at: world.now) }
  }

  /// The last uses of what could go. A blob that was once needed may count as used then.
  func deletableUses(pastLock: Bool = false) -> [Bytes: Int64] {
    guard !waitsForReferences else { return [:] }
    var uses: [Bytes: Int64] = [:]
    for (key, blob) in store.blobs {
      let mayBeUnlisted = isLogged && world.now - blob.writtenAt < reactionMilliseconds
      guard store.lockedAt == nil || pastLock && store.isOlderThanLock(blob) else { continue }
      guard !store.isUndeletable(blob, at: world.now), !mayBeUnlisted, !isPinned(key) else { continue }
      guard !hasUndeletableReferrer(key) else { continue }
      uses[key] = max(use(of: key, blob), blob.usedAt, blob.neededAt)
    }
    return uses
  }
}
