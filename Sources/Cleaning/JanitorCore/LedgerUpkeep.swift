import DeliveryCore
import Primitives
import SidecarCore

/// Says when a janitor's ledger has to be filled, and whether its order of use is good enough for a plan.
struct LedgerUpkeep: Sendable {
  /// The pause between two walks without the store, as a multiple of the time that one took.
  private static let walkShare: Int64 = 10
  /// The uses of a folder without the kernel's reports are only in the store, so a short disk waits this long for them.
  private static let orderPatienceMilliseconds: Int64 = 3_000
  /// A size limit waits this long for the end of a first scan that a slow store has held up.
  private static let slowScanMilliseconds: Int64 = 3_000

  let hearing: OwnSpace.Hearing
  var needsWalk = false
  var listing = FileListing()
  /// Only a walk shows whether the size limit is exceeded, and the first scan is too late with that.
  private(set) var isSizeOverdue = false
  private var slowScanDeadline: MonotonicTime?
  /// The disk was short, or the cluster slow or away, before the first scan had ended.
  private var goesWithoutStoredUses = false
  private var shortSince: MonotonicTime?
  private var afterWalk = Pause()

  init(_ hearing: OwnSpace.Hearing) { self.hearing = hearing }

  /// Ends a listing that is under way.
  mutating func restart(needsWalk: Bool) {
    self.needsWalk = needsWalk
    listing = FileListing()
  }

  /// Under `noatime`, only the cluster knows the uses before the start, so it is asked first if there is time.
  func hasOrderOfUse(_ situation: Situation, isCutOff: Bool) -> Bool {
    situation.knowsStoredUses || isCutOff || goesWithoutStoredUses
  }

  /// Nil if the ledger needs nothing in this round.
  mutating func nextAction(_ store: inout OwnSpace, _ situation: Situation, isCutOff: Bool, at now: MonotonicTime)
    -> PlaceAction?
  {
    if isCutOff { goesWithoutStoredUses = true }
    followScan(situation, under: store.rules.policy, at: now)
    let mayLackSpace = isSizeOverdue || situation.disk?.isShort(under: store.rules.policy) == true
    let isShortWithoutOrder = situation.mayDelete && mayLackSpace && !hasOrderOfUse(situation, isCutOff: isCutOff)
    switch hearing {
    case .engine: return needsWalk && situation.mayDelete ? .walk : nil
    case .kernel where isShortWithoutOrder:
      if !needsWalk, !situation.hasNewLinks { goesWithoutStoredUses = true }
      return goesWithoutStoredUses || situation.isScanWalking ? nil : .walk
    case .kernel:
      let isWalkDue = needsWalk && afterWalk.isOver(at: now)
      return isCutOff && isWalkDue ? .walk : nil
    case .sidecar:
      shortSince = isShortWithoutOrder ? shortSince ?? now : nil
      let patienceEnd = shortSince?.advanced(byMilliseconds: Self.orderPatienceMilliseconds)
      if let patienceEnd, patienceEnd <= now { goesWithoutStoredUses = true }
      guard hasOrderOfUse(situation, isCutOff: isCutOff), let disk = situation.disk else { return nil }
      return listing.nextAction(&store, on: disk, isNeeded: needsWalk, at: now)
    }
  }

  private mutating func followScan(_ situation: Situation, under policy: CachePolicy, at now: MonotonicTime) {
    let isStoreSlow = situation.unansweredMilliseconds >= StoreContact.briefMilliseconds
    if isStoreSlow, slowScanDeadline == nil {
      slowScanDeadline = now.advanced(byMilliseconds: Self.slowScanMilliseconds)
    }
    guard let slowScanDeadline else { return }
    isSizeOverdue = policy.size != nil && !situation.knowsStoredUses && slowScanDeadline <= now
  }

  mutating func noteWalk(since begun: MonotonicTime, at now: MonotonicTime) {
    goesWithoutStoredUses = true
    afterWalk.begin(afterWorkSince: begun, share: Self.walkShare, at: now)
  }
}
