import DeliveryCore
import Primitives

/// The decisions of one callback: when its server is called, and what the sidecar and `doctor` are told. A cache has one for its
/// evictions, and a socket one for the events of a CI engine.
///
///     event ──▶ CallQueue ──▶ confirmation ──▶ POST ──▶ CallResult ──▶ CallFeed ──▶ ack, keep or nak
///
/// Only deletions are confirmed. Nothing is waited for between a confirmation and its call, so a hit until then keeps the blob.
/// A callback repeats no failed call by itself: tries, pauses and parking belong to the sidecar's `SubscriberState`.
package struct CallbackState: Sendable {
  package enum Duty: Hashable, Sendable {
    case evictions(cache: String, name: String, CallbackSettings)
    /// The events come under the name of each setting, and under the former names of the socket until those have none left. An
    /// event that several names bring gets one call.
    case engine(CallbackNames.Engine)
  }

  /// The sidecar parks failing events beyond half of this number, so they leave room for the others.
  package static let maxHeldEvents: Int = 4_096
  /// A round also reports the disk. This lets one follow each look at the socket.
  private static let diskInterval: Duration = .milliseconds(500)
  /// The pause before an eviction comes again that the server wants to keep, although the entry cannot live again.
  private static let lateVetoPauseMilliseconds: Int64 = 60_000

  private var queue: CallQueue = CallQueue()
  private var pace: CallPace = CallPace()
  private var record: CallRecord = CallRecord()
  /// The first one has the present name.
  private var feeds: [CallFeed]
  /// The events that the server has taken while another name may still bring them.
  private var done: SequenceSet = SequenceSet()
  private var epoch: UInt32?
  private var socket: SocketLook?
  /// Nil for a CI engine.
  private var listing: BlobListing?
  private let measuresDisk: Bool
  private let isDryRun: Bool
  /// The sum of `ServerAnswer.deletedBytes`; nil until an answer has that.
  private var deletedBytes: Int64?
  private var diskProblem: CallbackReport.Problem?
  /// A round has told the sidecar the size of the first list, or has stopped waiting for it.
  private var hasToldList: Bool = false
  /// A confirmation has failed. The next one waits for the next look at the socket.
  private var waitsForSidecar: Bool = false
  private var wakeAt: MonotonicTime?
  private var staysAgedAt: MonotonicTime?
  private var isStopping: Bool = false
  package private(set) var report: CallbackReport

  package init(_ duty: Duty) {
    switch duty {
    case .evictions(let cache, let name, let settings):
      feeds = [CallFeed(name: name, isFormer: false)]
      listing = BlobListing(cache: cache, needsCache: settings.sharesSocket)
      measuresDisk = settings.diskPath != nil
      isDryRun = settings.isDryRun
    case .engine(let engine):
      let names: [String] = [engine.name] + engine.allNames.subtracting([engine.name]).sorted()
      feeds = names.map { CallFeed(name: $0, isFormer: engine.formerNames.contains($0)) }
      measuresDisk = false
      isDryRun = false
    }
    report = CallbackReport(socket: duty.socketPath)
  }

  /// Whether a stop would lose no answer.
  package var isIdle: Bool { queue.places.isEmpty && feeds.allSatisfy(\.isIdle) }
  /// The server takes only a few connections at a time, and a call waits for one.
  package var isRefused: Bool { mayCall && pace.pausedUntil != nil && queue.waitingCount > 0 }

  private var mayCall: Bool { socket?.isListening == true && !isStopping }
  private var confirms: Bool { listing != nil }

  package mutating func step(_ event: CallbackEvent, at now: MonotonicTime, into actions: inout [CallbackAction]) {
    switch event {
    case .looked(let look): take(look, at: now, into: &actions)
    case .woke: wakeAt = nil
    case .received(let messages, let name): receive(messages, under: name, into: &actions)
    case .streamEnded(let name): closeFeed(name)
    case .confirmed(let areDue): endConfirmation(areDue, at: now, into: &actions)
    case .connected(let ticket):
      queue.noteSent(ticket, at: now)
      pace.endPause()
    case .called(let ticket, let outcome): endCall(ticket, outcome, at: now)
    case .sent(let outcome, let name): endRound(of: name, outcome, at: now, into: &actions)
    case .measured(let problem): diskProblem = problem
    case .listing(let news): take(news, at: now, into: &actions)
    case .stopping: isStopping = true
    }
    if mayCall, !isDryRun { beginCalls(at: now, into: &actions) }
    let mayList: Bool = mayCall && feeds[0].isOpen
    listing?.advance(mayAsk: mayList, isStopping: isStopping, at: now.milliseconds, into: &actions)
    for index in feeds.indices { beginRound(index, at: now, into: &actions) }
  }

  // MARK: Events

  private mutating func receive(_ messages: [CallbackMessage], under name: String, into actions: inout [CallbackAction])
  {
    guard let feed = feeds.firstIndex(where: { $0.name == name }) else { return }
    for message in messages {
      switch message {
      case .hello(let present, let head):
        // Only now does every later event wait for the present name.
        if epoch == nil { actions += feeds.dropFirst().map { .subscribe(name: $0.name) } }
        if exchange(&epoch, with: present) != present { forgetEvents() }
        feeds[feed].open(head: head)
      case .call(let call) where done.contains(call.sequence): feeds[feed].answers.append(.acknowledge(call.sequence))
      case .call(let call):
        feeds[feed].owed.insert(call.sequence)
        queue.add(call, to: record.hasFailed(call.sequence) ? .repeated : .fresh)
      case .withdrawal(let eviction):
        queue.withdraw(eviction)
        record.forgetFailure(of: eviction)
        if !queue.isOpen(eviction) { feeds[feed].owed.remove(eviction) }
      case .noCall(let sequence, let key):
        if !queue.holdBack(cancel: sequence, of: key) { feeds[feed].answers.append(.acknowledge(sequence)) }
      case .gap: listing?.restart()
      }
    }
  }

  private mutating func closeFeed(_ name: String) {
    guard let feed = feeds.firstIndex(where: { $0.name == name }) else { return }
    feeds[feed].close(keeping: queue.places.map(\.call.sequence))
    queue.dropWaiting { [feeds] sequence in feeds.contains { $0.owed.contains(sequence) } }
    record.forgetFailures()
    // The store may come back from a backup, without some leases.
    listing?.restart()
  }

  private mutating func forgetEvents() {
    queue.forgetEvents()
    record.forgetFailures()
    done = SequenceSet()
    for index in feeds.indices { feeds[index].forgetEvents() }
  }

  // MARK: Calls

  private mutating func beginCalls(at now: MonotonicTime, into actions: inout [CallbackAction]) {
    let hasWork: Bool = queue.waitingCount > 0 && !queue.isFull
    let mayConfirm: Bool = feeds[0].isOpen && !waitsForSidecar
    guard hasWork, mayConfirm || !confirms, !queue.hasStartingCall else { return }
    if let turn = pace.turn(in: queue, confirms: confirms), turn - now >= .milliseconds(1) {
      if let wakeAt, wakeAt <= turn { return }
      wakeAt = turn
      return actions.append(.wake(after: turn - now))
    }
    var deletions: [UInt64] = []
    while let turn = queue.take(at: now) {
      switch turn {
      case .postpone(let call): answer(call, after: .failed)
      case .begin(let place) where confirms: deletions.append(place.call.sequence)
      // The next one waits for this connection, so that the calls begin in order.
      case .begin(let place): return actions.append(.call(place.call, ticket: place.ticket))
      }
    }
    if !deletions.isEmpty { actions.append(.confirm(deletions, name: feeds[0].name)) }
  }

  private mutating func endConfirmation(_ areDue: [Bool]?, at now: MonotonicTime, into actions: inout [CallbackAction])
  {
    let asked: [CallQueue.Place] = queue.places.filter(\.isStarting)
    waitsForSidecar = areDue?.count != asked.count
    for (index, place) in asked.enumerated() {
      if !waitsForSidecar, !place.isVoid, areDue?[index] == true {
        queue.noteSent(place.ticket, at: now)
        actions.append(.call(place.call, ticket: place.ticket))
      } else if let place = queue.vacate(place.ticket), !place.isVoid {
        if !waitsForSidecar { record.forgetFailure(of: place.call.sequence) }
        end(place, with: waitsForSidecar ? .handedBack : .notDue)
      }
    }
  }

  private mutating func endCall(_ ticket: Int, _ outcome: CallOutcome, at now: MonotonicTime) {
    // An answer to the list would show that only these keys hang.
    if outcome == .unanswered, queue.isFull { listing?.request() }
    guard let place = queue.vacate(ticket), !place.isVoid else { return }
    let result: CallResult = result(of: place, after: outcome)
    if case .answered(let answer) = outcome, answer.isSuccess, let bytes = answer.deletedBytes {
      deletedBytes = (deletedBytes ?? 0) + min(bytes, .max - (deletedBytes ?? 0))
    }
    record.note(outcome, of: place.call.kind, since: place.begunAt, at: now)
    queue.window.note(outcome, rank: place.rank, took: now - place.begunAt)
    pace.note(outcome, took: now - place.begunAt, at: now)
    if result == .done || result == .kept {
      record.noteSuccess(of: place.call.sequence, at: now)
    } else if outcome.status != .refused {
      record.noteFailure(outcome, of: place.call, at: now)
    }
    end(place, with: result)
  }

  private func result(of place: CallQueue.Place, after outcome: CallOutcome) -> CallResult {
    switch outcome {
    case .answered(let answer) where answer.isSuccess: .done
    case .answered(let answer) where answer.isVeto && confirms: .kept
    case .refused: .handedBack
    // A server that hangs as a whole may carry out all its deletions when it wakes. So it gets the same keys again, and no more.
    case .unanswered where confirms && !record.hasAnswered(since: place.begunAt): .handedBack
    case .answered, .broken, .unanswered: .failed
    }
  }

  private mutating func end(_ place: CallQueue.Place, with result: CallResult) {
    queue.end(place, with: result)
    if result == .done { listing?.noteDeletion(of: place.call.subject) }
    if result == .done, feeds.count > 1 { done.insert(place.call.sequence) }
    answer(place.call, after: result)
    for cancel in place.cancels { feeds[0].answers.append(.acknowledge(cancel)) }
  }

  private mutating func answer(_ call: Call, after result: CallResult) {
    guard let answer = call.answer(after: result) else { return }
    for index in feeds.indices where feeds[index].owed.contains(call.sequence) {
      feeds[index].owed.remove(call.sequence)
      feeds[index].answers.append(answer)
    }
  }

  // MARK: Rounds

  private mutating func beginRound(_ index: Int, at now: MonotonicTime, into actions: inout [CallbackAction]) {
    guard feeds[index].mayBeginRound else { return }
    let interval: Duration = measuresDisk ? Self.diskInterval : .milliseconds(CallbackReport.intervalMilliseconds)
    let isReportDue: Bool = feeds[index].reportedAt.map { now - $0 >= interval } ?? true
    guard isReportDue || !feeds[index].answers.isEmpty || listing?.hasAdoptions == true else { return }
    var round: Round = Round(ops: feeds[index].beginRound(), adoptions: listing?.beginAdoptions(at: now.milliseconds))
    if isReportDue {
      var own: CallbackReport = report
      // The metrics count each call once.
      if index > 0 { own.tallies = [] }
      round.ops.insert(.callback(own), at: 0)
      feeds[index].reportedAt = now
      if listing?.isFirstAwaited(atMilliseconds: now.milliseconds) == false { hasToldList = true }
    }
    // A disk is reported only for a server that is there to delete, and only after the size of its list.
    round.reportsDisk = measuresDisk && hasToldList && socket?.isListening == true
    round.deletedBytes = deletedBytes
    actions.append(.send(round, name: feeds[index].name))
  }

  private mutating func endRound(
    of name: String, _ outcome: RoundOutcome, at now: MonotonicTime, into actions: inout [CallbackAction]
  ) {
    guard let index = feeds.firstIndex(where: { $0.name == name }) else { return }
    listing?.endAdoptions(failure: outcome.failure, at: now.milliseconds)
    feeds[index].endRound(outcome.receipt)
    for op in outcome.receipt?.stale ?? [] {
      if case .nak(let sequence, _) = op { record.forgetFailure(of: sequence) }
      guard case .keep(let sequence, _) = op else { continue }
      feeds[index].answers.append(.nak(sequence, afterMilliseconds: Self.lateVetoPauseMilliseconds))
    }
    done.removeAll(through: feeds.lazy.map(\.floor).min() ?? 0)
    if feeds[index].hasEnded { actions.append(.retire(name: feeds.remove(at: index).name)) }
  }

  // MARK: The server

  private mutating func take(_ look: SocketLook, at now: MonotonicTime, into actions: inout [CallbackAction]) {
    let isNewServer: Bool = look.isListening && look != socket
    if isNewServer {
      record.forgetRefusal()
      pace.endPause()
      queue.window = CallWindow()
      listing?.request()
      actions.append(.dropConnections)
    }
    socket = look
    waitsForSidecar = false
    for index in feeds.indices { feeds[index].waits = false }
    // The sidecar says nothing when it spares a server that is away, so those evictions pile up here.
    let isOverfull: Bool = queue.waitingCount > 2 * Self.maxHeldEvents * feeds.count
    let deservesNewTry: Bool = isNewServer && record.hasFailures
    if isOverfull || deservesNewTry { actions += feeds.map { .resubscribe(name: $0.name) } }
    if staysAgedAt.map({ now - $0 >= SubscriberState.callbackParking }) ?? true {
      queue.ageStays()
      staysAgedAt = now
    }
    updateReport(at: now, into: &actions)
  }

  private mutating func take(_ news: BlobListing.Event, at now: MonotonicTime, into actions: inout [CallbackAction]) {
    if news.isAnswer {
      record.noteAnswer(at: now)
      pace.endPause()
    }
    listing?.take(news, at: now.milliseconds)
    if case .ended = news { updateReport(at: now, into: &actions) }
  }

  private mutating func updateReport(at now: MonotonicTime, into actions: inout [CallbackAction]) {
    let former: CallbackReport = report
    var news: [CallbackNews] = []
    if queue.isEmpty { record.forgetRefusal() }
    record.forgetFailures(through: feeds.lazy.map(\.floor).min() ?? 0)
    let oldest: CallQueue.Place? = queue.places.filter { !$0.isStarting }.min { $0.begunAt < $1.begunAt }
    record.update(&report, socket: socket, oldest: oldest, at: now, into: &news)
    report.listing = listing?.problem(atMilliseconds: now.milliseconds)
    report.remarks = listing?.remarks ?? []
    report.listedBytes = listing?.listedBytes
    report.disk = diskProblem
    if report != former { for index in feeds.indices { feeds[index].reportedAt = nil } }
    if let problem = report.listing, former.listing == nil { news.append(.calls(problem)) }
    if former.remarks.isEmpty { news += report.remarks.map { .calls($0) } }
    if let problem = report.disk, former.disk == nil { news.append(.disk(problem)) }
    actions += news.map { .log($0) }
  }
}

extension CallbackState.Duty {
  package var socketPath: String {
    switch self {
    case .evictions(_, _, let settings): settings.socketPath
    case .engine(let engine): engine.socketPath
    }
  }

  /// The subscriber's present name.
  package var name: String {
    switch self {
    case .evictions(_, let name, _): name
    case .engine(let engine): engine.name
    }
  }
}
