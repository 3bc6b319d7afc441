import DeliveryCore
import LeaseholdClientCore
import Primitives

/// The decisions of one callback: when its server is called, and what the sidecar and `doctor` are told.
package struct CallbackState: Sendable {
  /// A member that has taken over the subscription does not know the last report.
  private static let reportMilliseconds: Int64 = 3_000
  /// A round also reports the disk. This lets one follow each look at the socket.
  private static let diskMilliseconds: Int64 = 500
  private static let warningMilliseconds: Int64 = 60_000
  private static let retryRemedy = "see the server's log; the call is repeated until the server answers with 2xx"

  /// By the lane's raw value.
  private var queues = CallbackLane.allCases.map { _ in CallQueue() }
  private var rounds = CallbackLane.allCases.map { _ in Interval() }
  private var listing: BlobListing
  private var socket: SocketLook?
  private var lastAnswerMilliseconds = Int64.min
  /// The first connection that the server has refused since its last answer.
  private var refusal: (reason: String, atMilliseconds: Int64)?
  /// By remedy, which is the same for all problems of one kind.
  private var warnings: [String: Interval] = [:]
  private var warnedRemedy: String?
  private var isStopping = false
  private let measuresDisk: Bool
  private var diskProblem: CallbackReport.Problem?
  package private(set) var report: CallbackReport

  package init(cache: String, _ settings: CallbackSettings) {
    listing = BlobListing(BlobListReader(cache: cache, needsCache: settings.sharesSocket))
    report = CallbackReport(socket: settings.socketPath)
    measuresDisk = settings.diskPath != nil
  }

  /// Whether a stop would lose no answer.
  package var isIdle: Bool { queues.allSatisfy(\.isIdle) }

  /// A disk is reported only for a server that is there to delete.
  package var hasServer: Bool { if case .listening? = socket { true } else { false } }

  /// `now` is the time on any monotonic clock.
  package mutating func step(_ event: CallbackEvent, atMilliseconds now: Int64, into actions: inout [CallbackAction]) {
    switch event {
    case .looked(let look):
      take(look, into: &actions)
      updateReport(at: now, into: &actions)
    case .received(let lane, let messages): queues[lane.rawValue].receive(messages)
    case .streamEnded(let lane):
      queues[lane.rawValue].loseSubscription()
      rounds[lane.rawValue] = Interval()
    case .confirmed(let lane, let areDue):
      let calls = queues[lane.rawValue].endConfirmation(areDue: areDue, atMilliseconds: now)
      actions += calls.map { .call(lane, $0) }
    case .called(let lane, let call, let outcome): end(call, in: lane, outcome, at: now)
    case .sent(let lane, let outcome): endRound(in: lane, outcome, at: now)
    case .measured(let problem): diskProblem = problem
    case .listed(let status, let bytes):
      noteAnswer(at: now)
      listing.take(status: status, bytes, atMilliseconds: now)
    case .listingEnded(let ending):
      listing.end(ending, atMilliseconds: now)
      updateReport(at: now, into: &actions)
    case .stopping: isStopping = true
    }
    if hasServer, !isStopping { askServer(at: now, into: &actions) }
    tellSidecar(at: now, into: &actions)
  }

  // MARK: The server

  private mutating func take(_ look: SocketLook, into actions: inout [CallbackAction]) {
    var isNewServer = false
    if case .listening = look, look != socket {
      isNewServer = true
      refusal = nil
      listing.request()
      actions.append(.dropConnections)
    }
    socket = look
    for lane in CallbackLane.allCases {
      queues[lane.rawValue].isHeld = false
      queues[lane.rawValue].waitsForSidecar = false
      // While the server is away, cancelled evictions pile up.
      let isOverfull = queues[lane.rawValue].rules.heldOrderCount > 2 * CallQueue.maxHeldEvents
      let deservesNewTry = isNewServer && queues[lane.rawValue].hasFailures
      if isOverfull || deservesNewTry { actions.append(.resubscribe(lane)) }
    }
  }

  private mutating func askServer(at now: Int64, into actions: inout [CallbackAction]) {
    for lane in CallbackLane.allCases {
      let lines = queues[lane.rawValue].beginConfirmation(atMilliseconds: now)
      if !lines.isEmpty { actions.append(.confirm(lane, lines: lines)) }
      // A server may take only a few connections at a time, and the next one belongs to the notice.
      if queues[lane.rawValue].isConfirming { break }
    }
    if listing.begin(&queues[CallbackLane.evictions.rawValue].rules, atMilliseconds: now) { actions.append(.list) }
  }

  private mutating func end(_ call: ServerCall, in lane: CallbackLane, _ outcome: CallOutcome, at now: Int64) {
    switch outcome {
    case .answered, .broken: noteAnswer(at: now)
    case .refused(let reason): refusal = refusal ?? (reason, now)
    // An answer to the listing would show that only these keys hang.
    case .unanswered: if queues[lane.rawValue].isFull { listing.request() }
    }
    queues[lane.rawValue].end(call, outcome, lastAnswer: lastAnswerMilliseconds, atMilliseconds: now)
  }

  private mutating func noteAnswer(at now: Int64) {
    lastAnswerMilliseconds = now
    refusal = nil
    for place in queues.indices { queues[place].isHeld = false }
  }

  // MARK: The sidecar

  private mutating func tellSidecar(at now: Int64, into actions: inout [CallbackAction]) {
    if let goesOn = listing.adopt(&queues[CallbackLane.evictions.rawValue].rules, atMilliseconds: now) {
      actions.append(.readOn(goesOn && !isStopping))
    }
    for lane in CallbackLane.allCases {
      let interval = measuresDisk && lane == .evictions ? Self.diskMilliseconds : Self.reportMilliseconds
      let isDue = rounds[lane.rawValue].isOver(interval, at: now)
      guard let round = queues[lane.rawValue].beginRound(isDue: isDue, atMilliseconds: now) else { continue }
      var lines = EventAnswer.lines(of: round.answers)
      if isDue { rounds[lane.rawValue].begin(at: now) }
      if isDue, lane == .evictions { lines.insert(report.line, at: 0) }
      actions.append(.send(lane, lines: lines, adoptions: round.reports))
    }
  }

  private mutating func endRound(in lane: CallbackLane, _ outcome: RoundOutcome, at now: Int64) {
    let hadAdoptions = queues[lane.rawValue].round?.reports.isEmpty == false
    switch outcome {
    case .answersFailed(let reason) where hadAdoptions, .adoptionsFailed(let reason):
      listing.fail(
        "the listed blobs cannot get their leases: \(reason)", remedy: "the sidecar tries again by itself",
        atMilliseconds: now)
    case .answersFailed, .complete: break
    }
    let areAnswersSent = if case .answersFailed = outcome { false } else { true }
    queues[lane.rawValue].endRound(areAnswersSent: areAnswersSent)
  }

  // MARK: Doctor and the log

  private mutating func updateReport(at now: Int64, into actions: inout [CallbackAction]) {
    let former = report
    report.calls = problemOfCalls(at: now)
    report.listing = listing.problem(atMilliseconds: now)
    report.disk = diskProblem
    if report != former { rounds[CallbackLane.evictions.rawValue] = Interval() }
    if let problem = report.listing, former.listing == nil { actions.append(.warn(problem)) }
    if let problem = report.disk, former.disk == nil { actions.append(.warnOfDisk(problem)) }
    if let problem = report.calls {
      guard problem.remedy != warnedRemedy else { return }
      guard warnings[problem.remedy, default: Interval()].restart(after: Self.warningMilliseconds, at: now) else {
        return
      }
      actions.append(.warn(problem))
      warnedRemedy = problem.remedy
    } else if warnedRemedy.take() != nil {
      actions.append(.tellRecovery)
    }
  }

  private mutating func problemOfCalls(at now: Int64) -> CallbackReport.Problem? {
    if case .unusable(let problem)? = socket {
      // Unlike evictions, these events wait also for a server that has never run.
      guard queues[CallbackLane.notices.rawValue].rules.heldOrderCount > 0 else { return problem }
      return .init("\(problem.reason), and events of the CI engine wait for the server", remedy: problem.remedy)
    }
    for place in queues.indices {
      if let reason = queues[place].problem(atMilliseconds: now) { return .init(reason, remedy: Self.retryRemedy) }
    }
    if queues.allSatisfy({ $0.rules.heldOrderCount == 0 }) { refusal = nil }
    guard let refusal, now - refusal.atMilliseconds > CallQueue.slowMilliseconds else { return nil }
    return .init("the server takes no connection (\(refusal.reason))", remedy: "restart the server if it hangs")
  }
}
