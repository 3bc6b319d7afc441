import DeliveryCore
import DequeModule
import HostSupport
import JanitorCore
import Primitives
import SidecarCore
import SpaceRule

/// Connects one janitor to the `SpaceLoop`. It carries out the actions that concern the store and the log, and hands the
/// others to its folder or engine.
package final class SpaceKeeper {
  private static let restMilliseconds: Int64 = 200

  package let begunAt = WallTime.now
  package private(set) var status = SpaceStatus()
  package var reports = ReportQueue()
  /// Adds what the janitor knows itself to an answer on which a deletion depends.
  var completeStandings: (inout Standings) -> Void = { _ in }
  private let cache: String
  private let index: IndexClient
  private let disks: LocalDisks
  private let report: (String) -> Void
  private var actions: Deque<SpaceAction> = []
  /// By the number of the question.
  private var asked: [Int: (question: Question, request: StoreRequest)] = [:]

  package init(_ setup: JanitorSetup, of cache: String, index: IndexClient, report: @escaping (String) -> Void) {
    self.cache = cache
    self.index = index
    self.report = report
    let link = index.host?.link
    link?.keepsSpace.store(!setup.isDryRun, ordering: .relaxed)
    disks = index.host?.localDisks ?? LocalDisks()
    status = disks.state.withLock { state in
      state.loop.add(setup, of: cache)
      state.links[cache] = link
      return state.loop.status(of: cache)
    }
  }

  deinit {
    index.host?.link.keepsSpace.store(false, ordering: .relaxed)
    index.host?.link.usage.withLock { $0.ownBytes = nil }
    disks.state.withLock { [cache] state in
      state.loop.remove(cache)
      state.links[cache] = nil
    }
  }

  // MARK: The round

  /// Carry out each `nextAction` afterwards.
  package func beginRound() {
    for number in asked.keys.sorted() { takeAnswer(to: number, withinMilliseconds: 0) }
    take(.roundBegan(view))
  }

  package func take(_ event: SpaceEvent) {
    let result = disks.step(event, of: cache)
    actions.prepend(contentsOf: result.actions)
    status = result.status
  }

  /// Nil at the end of the round.
  package func nextAction() -> PlaceAction? {
    while let action = actions.popFirst() {
      switch action {
      case .place(let action): return action
      case .ask(let question): send(question)
      case .recall(let question): recall(question)
      case .rest(let number): takeAnswer(to: number, withinMilliseconds: Self.restMilliseconds)
      case .log(let line): report(line)
      case .readViews, .wake, .prune: preconditionFailure("LocalDisks has carried it out")
      }
    }
    index.host?.link.usage.withLock { [status] usage in
      if !status.isDeciding || status.entryBytes != nil { usage.ownBytes = status.entryBytes }
      if !status.isExceeded { usage.kept = nil }
    }
    return nil
  }

  private var view: SidecarView? {
    guard let host = index.host else { return index.policy.map { SidecarView(CacheRules(policy: $0)) } }
    var view = host.link.view
    view.isCutOff = host.isCutOff
    view.mayHaveOtherRoots = host.mayHaveOtherRoots
    view.entryBytes = host.link.usedBytes
    view.kept = host.link.usage.withLock { $0.kept }
    view.trustsOrderOfUse = host.link.trustsOrderOfUse.load(ordering: .relaxed)
    return view
  }

  // MARK: The store

  private func send(_ question: Question) {
    let request = JanitorRequest.standings(question.keys, withReferrers: question.needsReferrers)
    asked[question.number] = (question, index.send(request))
  }

  private func takeAnswer(to number: Int, withinMilliseconds time: Int64) {
    guard let (question, request) = asked[number] else { return }
    do {
      let standings = try index.answer(to: request, withinMilliseconds: time).standings
      guard let standings, standings.entries.map(\.key) == question.keys else { return recall(question) }
      answer(question, with: standings)
    } catch {
      if case .pending = error { return }
      // The limits of a cache end with it.
      if case .unknownCache = error { index.forgetPolicy() }
      // The janitor's connection reports a sidecar that is away.
      recall(question)
    }
  }

  private func recall(_ question: Question) {
    let nothing = Standings(.memory, keys: question.keys)
    answer(question, with: index.host?.completed(nothing) ?? nothing)
  }

  private func answer(_ question: Question, with received: Standings) {
    asked[question.number] = nil
    var standings = received
    if question.decidesDeletions { completeStandings(&standings) }
    take(.answered(question.number, standings))
  }

  /// For a request that has to come before a deletion. It waits only briefly while `isUrgent`, and then fails.
  package func ask(_ request: JanitorRequest, isUrgent: () -> Bool) throws(IndexClient.Failure) -> JanitorAnswer {
    let sent = index.send(request)
    var time = StoreContact.briefMilliseconds
    while true {
      do { return try index.answer(to: sent, withinMilliseconds: time) } catch .pending { time = Self.restMilliseconds }
      guard isUrgent() else { continue }
      take(.storeWasSlow)
      throw .away("the store is slow")
    }
  }

  // MARK: The ledger

  package func note(_ news: LedgerNews, about key: Bytes) {
    disks.state.withLock { $0.loop.note(news, about: key, of: cache) }
  }

  package func weigh(_ key: Bytes, _ weight: SpaceLedger.Weight, firstUse: Int64, laterUse: Int64) {
    reports.noteArrival(of: key)
    note(
      .seen(weight, firstUse: WallTime(milliseconds: firstUse), laterUse: WallTime(milliseconds: laterUse)), about: key)
  }

  /// For a deletion that the sidecar has not asked for.
  package func noteOwnDeletion(of key: Bytes, bytes: Int64, under limit: SpaceLimit) {
    note(.deletedForSpace(bytes: bytes), about: key)
    reports.noteDeletionForSpace(of: key, under: limit)
  }

  /// See `SpaceLedger.forEachUse`. The other janitors can go on meanwhile.
  func forEachUse(_ body: (Bytes, _ usedMilliseconds: Int64, _ isKnownAsPinned: Bool) -> Void) {
    disks.state.withLock { $0.loop.store(of: cache)?.ledger }?.forEachUse(body)
  }

  /// Nil if no ledger has this key.
  package func lastUse(of key: Bytes) -> Int64? {
    disks.state.withLock { $0.loop.lastUse(of: key, in: cache) }?.milliseconds
  }

  /// Whether the janitor has a complete ledger, and this key is not in it.
  func isUnknown(_ key: Bytes) -> Bool { status.entryBytes != nil && lastUse(of: key) == nil }
}
