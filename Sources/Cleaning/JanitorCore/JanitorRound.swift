import DeliveryCore
import Primitives
import SidecarCore

/// The round of one janitor: follow the policy, fill the ledger, plan, delete one batch, and judge the limits. Its ledger
/// is in `MachineSpace`, where a plan reads it. `store` is nil while the sidecar decides.
struct JanitorRound: Sendable {
  /// What has been done when the next measurement comes.
  private enum Phase {
    case prepared
    case walked(since: MonotonicTime)
    case listed
    case planned
    case rested
    case deleted
  }

  /// The time between two questions for news, and the same while nothing is in doubt. The cache may have got references.
  private static let newsMilliseconds: Int64 = 2_000
  private static let calmNewsMilliseconds: Int64 = 60_000

  let setup: JanitorSetup
  private(set) var situation = Situation(disk: nil, mayDelete: false)
  /// It knows its entries, and may delete them.
  private(set) var hasStarted = false
  var account = LimitAccount()
  private(set) var view: SidecarView?
  private var phase = Phase.prepared
  private var contact = StoreContact()
  private var upkeep: LedgerUpkeep
  private var flow: VictimFlow
  private var news = Interval()
  private var log = SpaceLog()
  /// The sidecar of a separate janitor is of release 0.5 or earlier, and evicts for space itself.
  private var hasEarlierSidecar = false
  private var skipsTrash = false
  /// A batch or a listing has ended in this round, so the next one may have a plan to make.
  private var hasEndedBatch = false
  private var hasEndedListing = false

  init(_ setup: JanitorSetup) {
    self.setup = setup
    upkeep = LedgerUpkeep(setup.hearing)
    flow = VictimFlow(batchCount: setup.deletionsPerRound)
  }

  private var duty: SpaceDuty {
    let isShare = view?.rules.policy.leavesSpaceToRoots == false
    let sidecarDecides = setup.isDryRun || isShare || hasEarlierSidecar
    return sidecarDecides ? .sidecar : .janitor
  }

  private var isShort: Bool { view.flatMap { situation.disk?.isShort(under: $0.rules.policy) } == true }
  private var isActive: Bool { situation.mayDelete && upkeep.hasOrderOfUse(situation, isCutOff: isCutOff) }

  private var isCutOff: Bool {
    guard let view, !setup.isHosted else { return view?.isCutOff == true }
    return view.rules.policy.hasLimitOnSpace && duty == .janitor && !contact.isAnswered
  }

  func status(_ store: OwnSpace?) -> SpaceStatus {
    let isUnlimited = store != nil && view?.rules.policy.emitRate == nil
    let hasVictims = store?.hasVictims == true
    var status = SpaceStatus()
    status.duty = duty
    status.isDeciding = store != nil
    status.entryBytes = store?.ledger.isComplete == true ? store?.ledger.totalBytes : nil
    status.needsWalk = upkeep.needsWalk
    let lacksOnlyOrder = situation.mayDelete && !isActive
    status.isShortWithoutOrder = status.isDeciding && isShort && lacksOnlyOrder
    status.doubtsOrderOfUse = store?.trustsOrderOfUse == false
    status.isCutOff = isCutOff
    status.slowStore = contact.slowStore
    // A writer may have taken what the plan has freed.
    let isDeleting = hasEndedBatch || flow.hasBatch
    status.isMakingRoom = isUnlimited && isShort && isDeleting
    let isListing = upkeep.listing.isUnderWay || hasEndedListing
    let hasDueVictims = isUnlimited && hasVictims || flow.hasBatch
    let hasDeletions = isActive && (hasDueVictims || status.isMakingRoom)
    status.hasUrgentWork = store != nil && (hasDeletions || isListing)
    status.isExceeded = account.limits.isExceeded
    status.needsAttention = status.isExceeded || !log.isEmpty || contact.awaitedNumber != nil
    status.isAboveHardMark = account.limits.isAboveHardMark
    status.notices = account.notices
    status.registeredKey = upkeep.listing.youngestRegistered?.key
    return status
  }

  // MARK: The round

  mutating func begin(
    _ view: SidecarView?, _ store: inout OwnSpace?, at now: Instant, into actions: inout [SpaceAction]
  ) {
    if !status(store).hasUrgentWork { skipsTrash = false }
    self.view = view
    contact.expectsReferences = view?.rules.policy.refs.readsFiles == true
    contact.endOverdueQuestions(at: now.steady, into: &actions)
    askForNews(store, at: now.steady, into: &actions)
    followPolicy(&store, into: &actions)
    if store != nil { actions.append(.place(.prepare)) }
    let isUnderPressure = exchange(&hasEndedBatch, with: false) || account.limits.isExceeded
    if let store, isUnderPressure, let keys = flow.beginPinCheck(store, at: now.steady) {
      actions.append(contact.ask(about: keys, for: .pins, at: now.steady))
    }
    hasEndedListing = false
    measure(after: .prepared, into: &actions)
  }

  private mutating func askForNews(_ store: OwnSpace?, at now: MonotonicTime, into actions: inout [SpaceAction]) {
    guard !setup.isDryRun, view?.rules.policy.hasLimitOnSpace != false, !contact.isOpen(.news) else { return }
    let lacksAnswer = contact.knowledge == nil || isCutOff
    let isCalm = setup.isHosted && !lacksAnswer && store?.trustsOrderOfUse != false
    guard news.restart(after: isCalm ? Self.calmNewsMilliseconds : Self.newsMilliseconds, at: now.milliseconds) else {
      return
    }
    actions.append(contact.ask(about: [], for: .news, at: now))
  }

  /// Begins or ends the ledger.
  private mutating func followPolicy(_ store: inout OwnSpace?, into actions: inout [SpaceAction]) {
    guard let view, view.rules.policy.hasLimitOnSpace, duty == .janitor else {
      store = nil
      upkeep.needsWalk = false
      upkeep.listing = FileListing()
      return
    }
    guard store == nil else { return }
    store = OwnSpace(view.rules, hearing: setup.hearing)
    if let knowledge = contact.knowledge { store?.take(knowledge) }
    if view.isCutOff { store?.take(Standings(.memory, keys: [])) }
    flow = VictimFlow(batchCount: setup.deletionsPerRound)
    upkeep.needsWalk = true
    if case .kernel = setup.hearing { actions.append(.place(.rescan)) }
  }

  private mutating func measure(after done: Phase, into actions: inout [SpaceAction]) {
    phase = done
    actions.append(.place(.measure))
  }

  /// Returns true when the ledger is ready for a plan. The round then goes on with `afterPlan`.
  mutating func take(_ new: Situation, _ store: inout OwnSpace?, at now: Instant, into actions: inout [SpaceAction])
    -> Bool
  {
    situation = new
    if case .walked(let since) = phase { upkeep.noteWalk(since: since, at: now.steady) }
    var upkeepAction: PlaceAction?
    store.change { store in
      store.disk = new.disk
      if case .prepared = phase { upkeepAction = upkeep.nextAction(&store, new, isCutOff: isCutOff, at: now.steady) }
      describe(&store)
    }
    if isActive { hasStarted = true }
    if let upkeepAction {
      actions.append(.place(upkeepAction))
      if case .walk = upkeepAction { phase = .walked(since: now.steady) } else { phase = .listed }
      actions.append(.place(.measure))
      return false
    }
    switch phase {
    case .prepared, .walked, .listed:
      if store != nil, isActive, new.disk != nil { return true }
      serve(&store, mayRest: true, at: now, into: &actions)
    case .planned: serve(&store, mayRest: true, at: now, into: &actions)
    case .rested: serve(&store, mayRest: false, at: now, into: &actions)
    case .deleted: end(&store, at: now.steady, into: &actions)
    }
    return false
  }

  /// Gives a plan what it has to know of this janitor.
  private mutating func describe(_ store: inout OwnSpace) {
    guard let view else { return }
    let lacksEarlierUses = !situation.knowsStoredUses && !situation.recordsReads
    store.rules = view.rules
    store.mayDelete = isActive
    store.hasUnreadActions = !situation.knowsStoredUses
    store.hearsOwnUses = situation.hearsOwnUses
    store.takesStoredUses = lacksEarlierUses || !view.mayHaveOtherRoots
    if !store.mayDelete { store.dropPlan() }
    contact.isBeyondHardMark = store.isBeyondHardMark
  }

  /// A plan takes time, so the disk is measured again after one.
  mutating func afterPlan(wasMade: Bool, _ store: inout OwnSpace?, at now: Instant, into actions: inout [SpaceAction]) {
    if wasMade { return measure(after: .planned, into: &actions) }
    serve(&store, mayRest: true, at: now, into: &actions)
  }

  private mutating func serve(
    _ store: inout OwnSpace?, mayRest: Bool, at now: Instant, into actions: inout [SpaceAction]
  ) {
    var victims: [OwnSpace.Victim]?
    store.change { victims = flow.nextVictims(&$0, &contact, at: now.steady, into: &actions) }
    if isShort { skipsTrash = true }
    if let victims {
      hasEndedBatch = true
      let deletions = Deletions(
        victims: victims, skipsTrash: skipsTrash, isBeyondHardMark: store?.passesLocks == true,
        endsPlan: store?.hasVictims != true)
      actions.append(.place(.delete(deletions)))
      measure(after: .deleted, into: &actions)
    } else if mayRest, let number = contact.awaitedNumber {
      actions.append(.rest(untilAnswer: number))
      measure(after: .rested, into: &actions)
    } else {
      end(&store, at: now.steady, into: &actions)
    }
  }

  private mutating func end(_ store: inout OwnSpace?, at now: MonotonicTime, into actions: inout [SpaceAction]) {
    if let line = log.takeLine(about: setup.root, at: now.milliseconds) { actions.append(.log(line)) }
    guard isActive else { return }
    // A separate janitor knows the size of its entries only while it decides.
    guard let view, setup.isHosted || store != nil, !setup.isDryRun else {
      account = LimitAccount()
      return
    }
    let isAccountDue = account.measure(store, view, on: situation.disk, at: now)
    if !account.limits.isExceeded { store?.kept = nil }
    let isDeleting = status(store).hasUrgentWork
    if !isDeleting, situation.knowsStoredUses, account.wantsRecount(of: store) {
      if case .kernel = setup.hearing { actions.append(.place(.rescan)) } else { upkeep.needsWalk = true }
    }
    // No deletion waits for an engine to explain the shortage.
    if isAccountDue { actions.append(.place(.account(isUrgent: account.limits.isExceeded && !isDeleting))) }
  }

  // MARK: Answers

  mutating func noteSlowStore(at now: Instant) { contact.noteSlowness(at: now.steady) }

  mutating func takeRefusal(
    of number: Int, _ store: inout OwnSpace?, at now: Instant, into actions: inout [SpaceAction]
  ) {
    let standings = Standings(.earlierMember, keys: contact.keys(ofQuestion: number))
    take(standings, answering: number, &store, at: now, into: &actions)
    hasEarlierSidecar = true
  }

  mutating func take(
    _ standings: Standings, answering number: Int, _ store: inout OwnSpace?, at now: Instant,
    into actions: inout [SpaceAction]
  ) {
    guard let purpose = contact.close(number, with: standings) else { return }
    if contact.isAnswered { hasEarlierSidecar = false }
    switch purpose {
    case .victims: flow.take(standings)
    case .news: store?.take(standings)
    case .pins:
      store?.take(standings)
      guard let keys = flow.continuePinCheck(hasStore: standings.source == .store, at: now.steady) else { return }
      actions.append(contact.ask(about: keys, for: .pins, at: now.steady))
    case .listedFiles:
      let isRootWithoutStore = setup.isHosted && !contact.isAnswered
      let adopts = situation.hasAdopted ?? (isRootWithoutStore && situation.adopts)
      store.change { hasEndedListing = upkeep.listing.take(standings, into: &$0, adopts: adopts, at: now.steady) }
      if hasEndedListing { endWalk(&store) }
    }
  }

  // MARK: The ledger

  mutating func take(_ files: [ListedFile], isLast: Bool, at now: Instant, into actions: inout [SpaceAction]) {
    upkeep.listing.note(files, isLast: isLast, at: now.steady)
    actions.append(contact.ask(about: files.map(\.key), for: .listedFiles, at: now.steady))
  }

  mutating func endWalk(_ store: inout OwnSpace?) {
    store?.ledger.endWalk()
    upkeep.needsWalk = false
    account.noteWalk()
  }

  mutating func noteStaleLedger() {
    upkeep.needsWalk = true
    upkeep.listing = FileListing()
  }

  mutating func noteGone(_ key: Bytes, deletedBytes: Int64?) {
    upkeep.listing.noteGone(key)
    if let deletedBytes { log.note(key, bytes: deletedBytes) }
  }
}

extension OwnSpace? {
  /// Changes it in place, if there is one. A copy would double a ledger of millions.
  fileprivate mutating func change(_ body: (inout OwnSpace) -> Void) {
    guard var store = take() else { return }
    body(&store)
    self = store
  }
}
