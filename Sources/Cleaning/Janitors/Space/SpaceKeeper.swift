import DeliveryCore
import HostSupport
import Primitives
import SidecarCore
import SpaceRule

/// One janitor's loop for the limits on space, for a folder or an engine: it takes a measurement, hands out the entries to
/// delete, and takes the next measurement. Where the sidecar has to decide, it only logs the deletions and watches the limits.
package final class SpaceKeeper {
  package typealias Ask = (JanitorRequest) throws(IndexClient.Failure) -> JanitorAnswer

  /// The result of an attempt to delete an entry.
  package enum Outcome {
    case deleted(bytes: Int64)
    case absent
    case refused
  }

  /// The time between two questions that name no entry, and between two accounts of what holds the space.
  private static let pollMilliseconds: Int64 = 2_000
  /// The time between two such questions while nothing is in doubt. The cache may have got its first references.
  private static let calmPollMilliseconds: Int64 = 60_000
  /// After this many plans in a row have chosen entries that stay, the sidecar is asked about all entries.
  private static let maxRefusedPlans = 3
  /// While entries go or a limit is not kept, it is asked this often about the pinned ones. A pin may have ended.
  private static let refreshMilliseconds: Int64 = 5_000
  private static let refreshShare: Int64 = 20
  /// What does not fit is reported by the next scan.
  private static let maxUnreportedKeys = 100_000

  package let begunAtMilliseconds: Int64
  /// Whether the janitor decides what goes for space, and so has a ledger. That may change at any time.
  package private(set) var isDeciding = false
  /// Whether only a walk can tell the ledger what is in the store.
  package var needsWalk = false
  /// The times of the files show no reads, and no scan has taken the uses from the store yet.
  var lacksEarlierUses = false
  /// The limits that are not kept, for `doctor` and the log.
  package private(set) var faults: [JanitorCensus.Notice] = []
  /// Deleted for space, and not reported to the cluster yet.
  private(set) var unreported: Set<Bytes> = []
  let hearing: OwnSpace.Hearing
  private let cache: String
  private let root: String
  private let isDryRun: Bool
  private let host: (any SpaceHost)?
  private let disks: LocalDisks
  private let ask: Ask
  private var neighbour: LocalDisks.Neighbour
  /// The sidecar of a separate janitor is of release 0.5 or earlier, and evicts for space itself.
  private var hasEarlierSidecar = false
  /// For a separate janitor: the policy in the last answer, and whether that answer has come from the store.
  private var answeredPolicy: CachePolicy?
  private var isAnsweredByStore = true
  /// The last answer that has come from the store, for a ledger that begins without one.
  private var lastKnowledge: Standings?
  private var limits = LimitWatch()
  private var log = SpaceLog()
  private var polls = Interval()
  private var accounts = Interval()
  private var refusedPlans = 0
  private var hasHadVictims = false
  private var refreshAt = Int64.min

  /// `host` is nil for a separate janitor.
  package init(
    cache: String, root: String, hearing: OwnSpace.Hearing, isDryRun: Bool,
    host: (any SpaceHost)?, ask: @escaping Ask
  ) {
    self.cache = cache
    self.root = root
    self.hearing = hearing
    self.isDryRun = isDryRun
    self.host = host
    self.ask = ask
    host?.link.keepsSpace.store(!isDryRun, ordering: .relaxed)
    disks = host?.localDisks ?? LocalDisks()
    begunAtMilliseconds = disks.clock.wall()
    neighbour = LocalDisks.Neighbour(link: host?.link)
    disks.set(neighbour, of: cache)
  }

  deinit {
    host?.link.keepsSpace.store(false, ordering: .relaxed)
    endDeciding()
    disks.set(LocalDisks.Neighbour?.none, of: cache)
  }

  var clock: SpaceClock { disks.clock }
  private var rules: CacheRules? { host?.link.rules() ?? answeredPolicy.map { CacheRules(policy: $0) } }
  package var isCutOff: Bool { host?.isCutOff ?? (isDeciding && !isAnsweredByStore) }
  /// Whether the janitor has to come back soon.
  package var needsAttention: Bool { limits.isExceeded || !log.isEmpty }

  package var isAboveHardMark: Bool { limits.isAboveHardMark }

  package var duty: SpaceDuty {
    let isShare = rules?.policy.leavesSpaceToRoots == false
    let sidecarDecides = isDryRun || isShare || hasEarlierSidecar
    return sidecarDecides ? .sidecar : .janitor
  }

  // MARK: The duty

  /// Begins or ends the ledger. Returns true if it has just begun. `policy` is the latest that a separate janitor has heard.
  @discardableResult
  package func followSidecar(disk: JanitorReport.Disk?, policy: CachePolicy? = nil) -> Bool {
    guard !isDryRun else { return false }
    if let policy { answeredPolicy = policy }
    let mayHaveLimit = rules?.policy.hasLimitOnSpace != false
    let isSeparateJanitor = host == nil
    let lacksStoresAnswer = lastKnowledge == nil || isCutOff
    let doubtsOrder = update { !$0.trustsOrderOfUse } == true
    let wantsNews = isSeparateJanitor || lacksStoresAnswer || doubtsOrder
    let pause = wantsNews ? Self.pollMilliseconds : Self.calmPollMilliseconds
    if mayHaveLimit, polls.restart(after: pause, at: clock.monotonic()) {
      let standings = standings(of: [])
      disks.update(cache) { $0.take(standings) }
    }
    neighbour.diskID = disk?.id
    disks.set(neighbour, of: cache)
    guard let rules, rules.policy.hasLimitOnSpace, duty == .janitor else {
      endDeciding()
      return false
    }
    guard !isDeciding else { return false }
    var store = OwnSpace(rules, hearing: hearing)
    store.disk = disk
    if let lastKnowledge { store.take(lastKnowledge) }
    if isCutOff { store.take(Standings(.memory, keys: [])) }
    disks.set(store, of: cache)
    isDeciding = true
    needsWalk = true
    return true
  }

  private func endDeciding() {
    guard isDeciding else { return }
    disks.set(OwnSpace?.none, of: cache)
    host?.link.usage.withLock { $0.ownBytes = nil }
    isDeciding = false
    needsWalk = false
  }

  /// Without an answer, the janitor goes on with what it knows.
  func standings(of keys: [Bytes]) -> Standings {
    var standings = Standings(.memory, keys: keys)
    do {
      let answer = try ask(.standings(keys))
      answeredPolicy = answer.policy
      if let answered = answer.standings, answered.entries.map(\.key) == keys { standings = answered }
      hasEarlierSidecar = false
    } catch .away {
      // The janitor's connection reports that.
    } catch {
      standings.source = .earlierMember
      hasEarlierSidecar = host == nil
    }
    isAnsweredByStore = standings.source != .memory
    if isAnsweredByStore {
      lastKnowledge = standings
      lastKnowledge?.entries = []
    }
    return standings
  }

  // MARK: The ledger

  /// Does nothing unless the janitor decides.
  @discardableResult
  package func update<Result: Sendable>(_ body: (inout OwnSpace) -> Result) -> Result? {
    isDeciding ? disks.update(cache, body) : nil
  }

  package func weigh(_ key: Bytes, _ weight: SpaceLedger.Weight, firstUse: Int64, laterUse: Int64) {
    unreported.remove(key)
    update { $0.weigh(key, weight, firstUse: firstUse, laterUse: laterUse) }
  }

  package func forget(_ key: Bytes) { update { $0.ledger.remove(key) } }

  package func noteRefusal(of key: Bytes) { update { $0.ledger.noteRefusal(of: key, at: clock.wall()) } }

  /// Nil if no ledger has this key.
  func lastUse(of key: Bytes) -> Int64? { update { $0.ledger.lastUse(of: key) } ?? nil }

  /// Whether the janitor has a complete ledger, and this key is not in it.
  func isUnknown(_ key: Bytes) -> Bool { update { $0.ledger.isComplete && $0.ledger.lastUse(of: key) == nil } == true }

  package func endWalk() {
    update { $0.ledger.endWalk() }
    needsWalk = false
  }

  /// Asks the sidecar about the pinned entries, or about all if the plans keep choosing the wrong ones.
  private func refreshStandings() {
    let begun = clock.monotonic()
    let isOutdated = refusedPlans >= Self.maxRefusedPlans
    let keys = update { isOutdated ? $0.ledger.keys : $0.ledger.keysKnownAsPinned } ?? []
    for page in keys.parts(of: JanitorRequest.maxKeys) {
      let standings = standings(of: Array(page))
      update { $0.take(standings) }
      guard standings.source == .store else { break }
    }
    let ended = clock.monotonic()
    refreshAt = ended + max(Self.refreshMilliseconds, Self.refreshShare * (ended - begun))
    if isOutdated { refusedPlans = 0 }
  }

  // MARK: Deletions

  /// The next entries to delete, if a limit is exceeded. Call `endRound` afterwards.
  package func takeVictims(on disk: JanitorReport.Disk, atMost count: Int) -> [OwnSpace.Victim] {
    guard isDeciding, let rules else { return [] }
    let now = clock.monotonic()
    let isUnderPressure = exchange(&hasHadVictims, with: false) || limits.isExceeded
    if isUnderPressure, now >= refreshAt { refreshStandings() }
    let takesStoredUses = lacksEarlierUses || host?.mayHaveOtherRoots == false
    update { store in
      store.takesStoredUses = takesStoredUses
      store.rules = rules
      store.disk = disk
      if !store.mayDelete { store.dropPlan() }
    }
    if !neighbour.hasStarted, update({ $0.mayDelete }) == true { noteStart() }
    disks.planIfNeeded(for: disk)
    let keys = update { $0.nextVictims(atMost: count, at: now) } ?? []
    guard !keys.isEmpty else { return [] }
    hasHadVictims = true
    let standings = standings(of: keys)
    let victims = update { $0.confirm(standings) } ?? []
    refusedPlans = 2 * victims.count < keys.count ? refusedPlans + 1 : 0
    if hasUrgentVictims, let next = update({ $0.nextVictims(atMost: count, at: now) }) {
      host?.prepareStandings(of: next)
    }
    return victims
  }

  /// Deletes the entries that refer to the victim, and then the victim. A blob stays if an entry that needs it cannot go.
  package func delete(_ victim: OwnSpace.Victim, by remove: (Bytes) -> Outcome) {
    for key in victim.referrers + [victim.key] {
      switch remove(key) {
      case .deleted(let bytes): noteDeletion(of: key, bytes: bytes, isEvicted: key != victim.key)
      case .absent: forget(key)
      case .refused:
        noteRefusal(of: key)
        noteRefusal(of: victim.key)
        return
      }
    }
  }

  /// The entries that a tool's lock has kept are older than those that the plan has chosen in their place.
  package func noteReleasedLock() {
    update { store in
      store.ledger.forgetRefusals()
      store.dropPlan()
    }
  }

  /// Returns whether more entries can be deleted at once.
  package func endRound(on disk: JanitorReport.Disk?) -> Bool {
    let ownBytes = update { store in
      store.disk = disk
      return store.ledger.isComplete ? store.ledger.totalBytes : nil
    }
    if case let bytes?? = ownBytes { host?.link.usage.withLock { $0.ownBytes = bytes } }
    return hasUrgentVictims
  }

  /// Whether this round has had victims, and no rate holds back the next.
  var isAtFullSpeed: Bool { hasHadVictims && update { $0.rules.policy.emitRate == nil } == true }

  package var hasUrgentVictims: Bool { update { $0.hasVictims && $0.rules.policy.emitRate == nil } == true }

  /// `isEvicted`: the sidecar has asked for this deletion, or makes it follow from another.
  package func noteDeletion(of key: Bytes, bytes: Int64, isEvicted: Bool) {
    noteDeletions([(key, bytes)], areEvicted: isEvicted)
  }

  func noteDeletions(_ deletions: [(key: Bytes, bytes: Int64)], areEvicted: Bool) {
    update { store in for deletion in deletions { store.ledger.remove(deletion.key) } }
    for (key, bytes) in deletions {
      log.note(key, bytes: bytes)
      if !areEvicted, unreported.count < Self.maxUnreportedKeys { unreported.insert(key) }
    }
  }

  package func takeLogLine() -> String? { log.takeLine(about: root, at: clock.monotonic()) }

  /// `place` is that of `JanitorCensus`.
  package func reportDeletions(in place: String, by otherAsk: Ask? = nil) throws(IndexClient.Failure) {
    let ask: Ask = otherAsk ?? self.ask
    for part in unreported.sorted().parts(of: JanitorRequest.maxKeys / 4) {
      _ = try ask(.deletedForSpace(Array(part), place: place))
      unreported.subtract(part)
    }
  }

  // MARK: Limits

  /// A separate janitor knows the size of its entries only while it decides.
  package var accountsForSpace: Bool { host != nil || isDeciding }

  /// Call it in each round in which the janitor may delete. `others` are the things in the store that are not entries. Its
  /// argument says whether a limit is exceeded, so that they are worth an effort.
  package func watchLimits(on disk: JanitorReport.Disk?, others: (_ isExceeded: Bool) -> [SpaceHolder]) {
    noteStart()
    guard accountsForSpace, !isDryRun, let policy = rules?.policy else {
      limits = LimitWatch()
      faults = []
      return
    }
    let now = clock.monotonic()
    let own = update {
      (bytes: $0.ledger.totalBytes, kept: $0.kept, trusts: $0.trustsOrderOfUse, waits: $0.waitsForReferences)
    }
    let usage = host?.link.usage.withLock { (kept: $0.kept, nonEntryBytes: $0.keptBytes(under: policy.ownSize)) }
    let entryBytes = own?.bytes ?? host?.link.usedBytes ?? 0
    let kept = own?.kept ?? usage?.kept
    var measurement = LimitWatch.Measurement(disk: disk, countedBytes: entryBytes + (usage?.nonEntryBytes ?? 0))
    measurement.trustsOrderOfUse = own?.trusts ?? host?.link.trustsOrderOfUse.load(ordering: .relaxed) ?? true
    measurement.isOutOfReach = kept?.isOutOfReach == true
    let hadFault = limits.hasFault
    limits.take(measurement, under: policy, at: now)
    if !limits.isExceeded { forgetLastPlan() }
    guard accounts.restart(after: Self.pollMilliseconds, at: now) || limits.hasFault != hadFault else { return }
    var entries = SpaceHolder.entries(of: root, bytes: entryBytes, kept: kept)
    if own?.waits == true { entries = [Self.waitingForReferences(root, bytes: entryBytes)] }
    if var kept, update({ $0.holdsLinkedEntries && $0.knowledge.source != .store }) == true {
      let heldBytes = exchange(&kept.undeletableBytes, with: 0)
      entries = SpaceHolder.entries(of: root, bytes: entryBytes - heldBytes, kept: kept)
      entries.append(Self.waitingForReferences(root, bytes: heldBytes))
    }
    let others = others(limits.isExceeded)
    neighbour.holders = entries + others
    disks.set(neighbour, of: cache)
    let onDisk = disk.map { disks.neighbours(on: $0.id).flatMap(\.holders) } ?? []
    faults = limits.faults(of: root, counted: entries + (usage?.nonEntryBytes ?? 0 > 0 ? others : []), onDisk: onDisk)
  }

  private func noteStart() {
    neighbour.hasStarted = true
    disks.set(neighbour, of: cache)
  }

  private func forgetLastPlan() {
    update { $0.kept = nil }
    host?.link.usage.withLock { $0.kept = nil }
  }

  private static func waitingForReferences(_ root: String, bytes: Int64) -> SpaceHolder {
    SpaceHolder(
      "entries of \(root) whose references only the cluster knows", bytes: bytes,
      remedy: "a build can fail if a blob is deleted before the entries that refer to it: start the cluster again")
  }
}
