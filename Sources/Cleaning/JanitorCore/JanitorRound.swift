import DeliveryCore
import Primitives
import SidecarCore

/// The round of one janitor: follow the policy, fill the ledger, plan, delete one batch, and judge the limits.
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

  private let setup: JanitorSetup
  /// Nil while the sidecar decides. Take it out to change it, because a copy would double a ledger of millions.
  var store: OwnSpace?
  /// The actions of the present step.
  var actions: [SpaceAction] = []
  private(set) var situation = Situation(disk: nil, mayDelete: false)
  /// It knows its entries, and may delete them.
  private(set) var hasStarted = false
  private(set) var account = LimitAccount()
  private var view: SidecarView?
  private var phase = Phase.prepared
  private var contact = StoreContact()
  private var upkeep: LedgerUpkeep
  private var flow: VictimFlow
  private var news = Interval()
  private var log = SpaceLog()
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
    let sidecarDecides = setup.isDryRun || isShare
    return sidecarDecides ? .sidecar : .janitor
  }

  private var isShort: Bool { view.flatMap { situation.disk?.isShort(under: $0.rules.policy) } == true }
  private var isActive: Bool { situation.mayDelete && upkeep.hasOrderOfUse(situation, isCutOff: isCutOff) }

  private var isCutOff: Bool {
    guard let view, !setup.isHosted else { return view?.isCutOff == true }
    return view.rules.policy.hasLimitOnSpace && duty == .janitor && !contact.isAnswered
  }

  var status: SpaceStatus {
    let isUnlimited = store != nil && view?.rules.policy.emitRate == nil
    let hasVictims = store?.hasVictims == true
    var status = SpaceStatus()
    status.duty = duty
    status.isDeciding = store != nil
    status.entryBytes = store?.ledger.isComplete == true ? store?.ledger.totalBytes : nil
    status.needsWalk = upkeep.needsWalk
    if case .wanted? = store?.ranking { status.wantsRanks = isActive }
    let lacksOnlyOrder = situation.mayDelete && !isActive
    let mayLackSpace = isShort || upkeep.isSizeOverdue
    status.isShortWithoutOrder = status.isDeciding && mayLackSpace && lacksOnlyOrder
    status.doubtsOrderOfUse = store?.trustsOrderOfUse == false
    status.isCutOff = isCutOff
    status.slowStore = contact.slowStore
    // A writer may have taken what the plan has freed.
    let isDeleting = hasEndedBatch || flow.hasBatch
    status.isMakingRoom = isUnlimited && isShort && isDeleting
    let isListing = upkeep.listing.isUnderWay || hasEndedListing
    let mayGoOn = isUnlimited || store?.hasUsedRate == false
    let hasDueVictims = mayGoOn && hasVictims || flow.hasBatch
    let hasDeletions = isActive && (hasDueVictims || status.isMakingRoom)
    let hasLedger = store != nil
    let isPreparingPlan = isListing || status.wantsRanks
    status.hasUrgentWork = hasLedger && (hasDeletions || isPreparingPlan)
    status.isExceeded = account.limits.isExceeded
    status.needsAttention = status.isExceeded || !log.isEmpty || contact.awaitedNumber != nil
    status.isAboveHardMark = account.limits.isAboveHardMark
    status.notices = account.notices
    status.registeredKey = upkeep.listing.youngestRegistered?.key
    return status
  }

  /// `SpaceLoop` takes the events that concern the neighbours too.
  mutating func step(_ event: SpaceEvent, at now: Instant) {
    switch event {
    case .roundBegan(let view): begin(view, at: now.steady)
    case .measured(let situation): take(situation, at: now.steady)
    case .viewsRead: serve(mayRest: true, at: now.steady)
    case .answered(let number, let standings): take(standings, answering: number, at: now.steady)
    case .storeWasSlow: contact.noteSlowness(at: now.steady)
    case .listed(let files, let isLast):
      upkeep.listing.note(files, isLast: isLast, at: now.steady)
      if store?.ledger.isComplete == false { noteRoles(of: files) }
      actions.append(contact.ask(about: files.map(\.key), for: .listedFiles, at: now.steady))
    case .walkBegan: store?.ledger.beginWalk()
    case .walkEnded: endWalk()
    case .ledgerIsStale: upkeep.restart(needsWalk: store != nil)
    case .folderReplaced:
      store = nil
      upkeep.restart(needsWalk: false)
    case .lockReleased:
      // The entries that the lock has kept are older than those that the plan has chosen in their place.
      store?.ledger.forgetRefusals()
      store?.dropPlan()
    case .ranked(let ranks): store?.ranking = .fresh(ranks)
    case .accounted(let others): if let view { account.take(others, in: setup.root, store, view) }
    }
  }

  mutating func note(_ news: LedgerNews, about key: Bytes) {
    switch news {
    case .seen(let weight, let first, let later):
      store?.weigh(key, weight, firstUse: first.milliseconds, laterUse: later.milliseconds)
    case .used(let time): store?.ledger.noteUse(of: key, at: time.milliseconds)
    case .lastUsed(let time): store?.ledger.correctUse(of: key, to: time.milliseconds)
    case .refused(let time): store?.ledger.noteRefusal(of: key, at: time.milliseconds)
    case .deletedForSpace(let bytes):
      log.note(key, bytes: bytes)
      fallthrough
    case .gone:
      store?.hasUsedRate = true
      store?.ledger.remove(key)
      upkeep.listing.noteGone(key)
    }
  }

  // MARK: The round

  private mutating func begin(_ view: SidecarView?, at now: MonotonicTime) {
    if !status.hasUrgentWork { skipsTrash = false }
    self.view = view
    contact.expectsReferences = view?.rules.policy.refs.readsFiles == true
    contact.endOverdueQuestions(at: now, into: &actions)
    askForNews(at: now)
    followPolicy()
    if store != nil { actions.append(.place(.prepare)) }
    let isUnderPressure = exchange(&hasEndedBatch, with: false) || account.limits.isExceeded
    if let store, isUnderPressure, let keys = flow.beginPinCheck(store, at: now) {
      actions.append(contact.ask(about: keys, for: .pins, at: now))
    }
    hasEndedListing = false
    measure(after: .prepared)
  }

  private mutating func askForNews(at now: MonotonicTime) {
    guard !setup.isDryRun, view?.rules.policy.hasLimitOnSpace != false, !contact.isOpen(.news) else { return }
    let lacksAnswer = contact.knowledge == nil || isCutOff
    let isCalm = setup.isHosted && !lacksAnswer && store?.trustsOrderOfUse != false
    let pause = isCalm ? Self.calmNewsMilliseconds : Self.newsMilliseconds
    if news.restart(after: pause, at: now.milliseconds) { actions.append(contact.ask(about: [], for: .news, at: now)) }
  }

  /// Begins or ends the ledger.
  private mutating func followPolicy() {
    guard let view, view.rules.policy.hasLimitOnSpace, duty == .janitor else {
      store = nil
      return upkeep.restart(needsWalk: false)
    }
    guard store == nil else { return }
    store = OwnSpace(view.rules, hearing: setup.hearing)
    if let knowledge = contact.knowledge { store?.take(knowledge) }
    if view.isCutOff { store?.take(Standings(.memory, keys: [])) }
    flow = VictimFlow(batchCount: setup.deletionsPerRound)
    upkeep.needsWalk = true
    if case .kernel = setup.hearing { actions.append(.place(.rescan)) }
  }

  private mutating func measure(after done: Phase) {
    phase = done
    actions.append(.place(.measure))
  }

  /// A plan takes time, so the disk is measured again after one.
  mutating func notePlan() { measure(after: .planned) }

  private mutating func take(_ new: Situation, at now: MonotonicTime) {
    situation = new
    if case .walked(let since) = phase { upkeep.noteWalk(since: since, at: now) }
    var upkeepAction: PlaceAction?
    if var own = store.take() {
      own.disk = new.disk
      if case .prepared = phase { upkeepAction = upkeep.nextAction(&own, new, isCutOff: isCutOff, at: now) }
      describe(&own)
      store = own
    }
    if isActive { hasStarted = true }
    if let upkeepAction {
      actions.append(.place(upkeepAction))
      if case .walk = upkeepAction { return measure(after: .walked(since: now)) }
      return measure(after: .listed)
    }
    switch phase {
    case .prepared, .walked, .listed:
      let mayPlan = store != nil && isActive && new.disk != nil
      if mayPlan { actions.append(.readViews) } else { serve(mayRest: true, at: now) }
    case .planned: serve(mayRest: true, at: now)
    case .rested: serve(mayRest: false, at: now)
    case .deleted: end(at: now)
    }
  }

  /// Gives a plan what it has to know of this janitor.
  private mutating func describe(_ store: inout OwnSpace) {
    guard let view else { return }
    let lacksEarlierUses = !situation.knowsStoredUses && !situation.recordsReads
    store.rules = view.rules
    store.mayDelete = isActive
    store.hearsOwnUses = situation.hearsOwnUses
    store.takesStoredUses = lacksEarlierUses || !view.mayHaveOtherRoots
    if !store.mayDelete { store.dropPlan() }
    contact.isBeyondHardMark = store.isBeyondHardMark
    contact.ranksReferences = store.ranksReferences
  }

  /// The first question about a folder already depends on them.
  private mutating func noteRoles(of files: [ListedFile]) {
    for file in files { store?.noteRole(of: file.key) }
    contact.ranksReferences = store?.ranksReferences == true
  }

  private mutating func serve(mayRest: Bool, at now: MonotonicTime) {
    var victims: [OwnSpace.Victim]?
    if var own = store.take() {
      victims = flow.nextVictims(&own, &contact, at: now, into: &actions)
      store = own
    }
    if isShort { skipsTrash = true }
    if let victims {
      hasEndedBatch = true
      let deletions = Deletions(
        victims: victims, skipsTrash: skipsTrash, isBeyondHardMark: store?.passesLocks == true,
        endsPlan: store?.hasVictims != true)
      actions.append(.place(.delete(deletions)))
      measure(after: .deleted)
    } else if mayRest, let number = contact.awaitedNumber {
      actions.append(.rest(untilAnswer: number))
      measure(after: .rested)
    } else {
      end(at: now)
    }
  }

  private mutating func end(at now: MonotonicTime) {
    if let line = log.takeLine(about: setup.root, at: now.milliseconds) { actions.append(.log(line)) }
    guard isActive else { return }
    // A separate janitor knows the size of its entries only while it decides.
    guard let view, setup.isHosted || store != nil, !setup.isDryRun else {
      account = LimitAccount()
      return
    }
    let isAccountDue = account.measure(store, view, on: situation.disk, at: now)
    if !account.limits.isExceeded { store?.kept = nil }
    let isDeleting = status.hasUrgentWork
    if !isDeleting, situation.knowsStoredUses, account.wantsRecount(of: store) {
      if case .kernel = setup.hearing { actions.append(.place(.rescan)) } else { upkeep.needsWalk = true }
    }
    // No deletion waits for an engine to explain the shortage.
    if isAccountDue { actions.append(.place(.account(isUrgent: account.limits.isExceeded && !isDeleting))) }
  }

  /// `holders` are those of all janitors on its disk.
  mutating func explain(holders: [SpaceHolder]) { account.explain(setup.root, onDisk: holders) }

  // MARK: Answers

  private mutating func take(_ standings: Standings, answering number: Int, at now: MonotonicTime) {
    guard let purpose = contact.close(number, with: standings) else { return }
    switch purpose {
    case .victims: flow.take(standings)
    case .news: store?.take(standings)
    case .pins:
      store?.take(standings)
      guard let keys = flow.continuePinCheck(hasStore: standings.source == .store, at: now) else { return }
      actions.append(contact.ask(about: keys, for: .pins, at: now))
    case .listedFiles:
      guard var own = store.take() else { return }
      let isRootWithoutStore = setup.isHosted && !contact.isAnswered
      let adopts = situation.hasAdopted ?? (isRootWithoutStore && situation.adopts)
      hasEndedListing = upkeep.listing.take(standings, into: &own, adopts: adopts, at: now)
      store = own
      if hasEndedListing { endWalk() }
    }
  }

  private mutating func endWalk() {
    store?.ledger.endWalk()
    upkeep.needsWalk = false
    account.noteWalk()
  }
}
