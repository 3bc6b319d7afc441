import DeliveryCore
import LeaseholdClientCore
import Primitives

/// The decisions of a cache's callback: when its server is called, and what the sidecar and `doctor` are told.
package struct CallbackState: Sendable {
  /// A round also reports the disk. This lets one follow each look at the socket.
  private static let diskMilliseconds: Int64 = 500

  private var queue = CallQueue()
  private var rounds = Interval()
  private var listing: BlobListing
  private var socket: SocketLook?
  private var isStopping = false
  private let measuresDisk: Bool
  private var diskProblem: CallbackReport.Problem?
  /// A round has told the sidecar the size of the first list, or has stopped waiting for it.
  private var hasToldList = false
  package private(set) var report: CallbackReport

  package init(cache: String, _ settings: CallbackSettings) {
    listing = BlobListing(cache: cache, needsCache: settings.sharesSocket)
    report = CallbackReport(socket: settings.socketPath)
    measuresDisk = settings.diskPath != nil
  }

  /// Whether a stop would lose no answer.
  package var isIdle: Bool { queue.isIdle }

  private var hasServer: Bool { socket?.isListening == true }

  /// A disk is reported only for a server that is there to delete, and only after the size of its list.
  package var mayReportDisk: Bool { hasServer && hasToldList }

  /// `now` is the time on any monotonic clock.
  package mutating func step(_ event: CallbackEvent, atMilliseconds now: Int64, into actions: inout [CallbackAction]) {
    switch event {
    case .looked(let look):
      take(look, into: &actions)
      updateReport(at: now, into: &actions)
    case .received(let messages): queue.receive(messages)
    case .streamEnded:
      queue.loseSubscription()
      rounds = Interval()
    case .confirmed(let areDue):
      actions += queue.endConfirmation(areDue: areDue, atMilliseconds: now).map { .call($0) }
    case .called(let order, let outcome):
      // An answer to the listing would show that only these keys hang.
      if outcome == .unanswered, queue.isFull { listing.request() }
      queue.end(order, outcome, atMilliseconds: now)
    case .sent(let outcome): endRound(outcome, at: now)
    case .measured(let problem): diskProblem = problem
    case .listingBegan(let start): listing.open(start)
    case .listed(let bytes):
      noteAnswer(at: now)
      listing.take(bytes, atMilliseconds: now)
    case .listingEnded(let ending):
      if ending.isAnswer { noteAnswer(at: now) }
      listing.end(ending, atMilliseconds: now)
      updateReport(at: now, into: &actions)
    case .closingFailed(let reason): failAdoptions(reason, at: now)
    case .stopping: isStopping = true
    }
    if hasServer, !isStopping { askServer(at: now, into: &actions) }
    tellSidecar(at: now, into: &actions)
  }

  // MARK: The server

  private mutating func take(_ look: SocketLook, into actions: inout [CallbackAction]) {
    let isNewServer = look.isListening && look != socket
    if isNewServer {
      queue.record.forgetRefusal()
      queue.window = CallWindow()
      listing.request()
      actions.append(.dropConnections)
    }
    socket = look
    queue.isHeld = false
    queue.waitsForSidecar = false
    // While the server is away, cancelled evictions pile up.
    let isOverfull = queue.rules.heldOrderCount > 2 * CallQueue.maxHeldEvents
    let deservesNewTry = isNewServer && queue.record.failureCount > 0
    if isOverfull || deservesNewTry { actions.append(.resubscribe) }
  }

  private mutating func askServer(at now: Int64, into actions: inout [CallbackAction]) {
    let lines = queue.beginConfirmation(atMilliseconds: now)
    if !lines.isEmpty { actions.append(.confirm(lines: lines)) }
    if listing.begin(&queue.rules, atMilliseconds: now) { actions.append(.list) }
  }

  private mutating func noteAnswer(at now: Int64) {
    queue.record.noteAnswer(at: now)
    queue.isHeld = false
  }

  // MARK: The sidecar

  private mutating func tellSidecar(at now: Int64, into actions: inout [CallbackAction]) {
    if let goesOn = listing.adopt(&queue.rules, atMilliseconds: now) { actions.append(.readOn(goesOn && !isStopping)) }
    if let stage = listing.takeClosing(queue.rules) { actions.append(.closeList(stage)) }
    let isDue = rounds.isOver(measuresDisk ? Self.diskMilliseconds : CallbackReport.intervalMilliseconds, at: now)
    guard let round = queue.beginRound(isDue: isDue, atMilliseconds: now) else { return }
    var lines = EventAnswer.lines(of: round.answers)
    if isDue {
      rounds.begin(at: now)
      lines.insert(report.line, at: 0)
      if !listing.isFirstAwaited(atMilliseconds: now) { hasToldList = true }
    }
    actions.append(.send(lines: lines, adoptions: round.reports))
  }

  private mutating func endRound(_ outcome: RoundOutcome, at now: Int64) {
    let hadAdoptions = queue.round?.reports.isEmpty == false
    switch outcome {
    case .answersFailed(let reason) where hadAdoptions, .adoptionsFailed(let reason):
      failAdoptions(reason, at: now)
    case .answersFailed, .complete: break
    }
    let areAnswersSent = if case .answersFailed = outcome { false } else { true }
    queue.endRound(areAnswersSent: areAnswersSent)
  }

  private mutating func failAdoptions(_ reason: String, at now: Int64) {
    let remedy = "the sidecar tries again by itself"
    listing.fail(.init("the listed blobs cannot get their leases: \(reason)", remedy: remedy), atMilliseconds: now)
  }

  // MARK: Doctor and the log

  private mutating func updateReport(at now: Int64, into actions: inout [CallbackAction]) {
    let former = report
    var news: [CallbackNews] = []
    if queue.rules.heldOrderCount == 0 { queue.record.forgetRefusal() }
    let oldest = queue.oldestCall
    queue.record.update(&report, socket: socket, oldest: oldest, at: now, into: &news)
    report.listing = listing.problem(atMilliseconds: now)
    report.remarks = listing.remarks
    report.listedBytes = listing.listedBytes
    report.disk = diskProblem
    if report != former { rounds = Interval() }
    if let problem = report.listing, former.listing == nil { news.append(.calls(problem)) }
    if former.remarks.isEmpty { news += report.remarks.map { .calls($0) } }
    if let problem = report.disk, former.disk == nil { news.append(.disk(problem)) }
    actions += news.map { .log($0) }
  }
}
