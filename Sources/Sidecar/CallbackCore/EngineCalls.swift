import DeliveryCore
import LeaseholdClientCore
import Primitives
import TextFormats

/// A cancel, a timeout or a decision for a CI engine.
package struct EngineEvent: Hashable, Sendable {
  package let sequence: UInt64
  package let kind: EventKind
  let id: String
  /// Its line of the event stream.
  package let body: [UInt8]

  var text: String { "POST /\(kind.rawValue) for \(id.quotedStart)" }
}

/// A line of the event stream, as far as it matters to the calls for a CI engine.
package enum EngineMessage: Hashable, Sendable {
  case hello(epoch: String, head: UInt64)
  case event(EngineEvent)

  /// Nil for a line that needs nothing.
  package init?(line: [UInt8]) throws(JSONFailure) {
    let message = try JSONValue(parsing: line)
    let type = message.text("t") ?? ""
    if type == "hello" {
      self = .hello(epoch: message.text("epoch") ?? "", head: UInt64(clamping: message.integer("head") ?? 0))
      return
    }
    guard let kind = EventKind(rawValue: type), let sequence = message.integer("seq").flatMap(UInt64.init(exactly:))
    else { return nil }
    self = .event(EngineEvent(sequence: sequence, kind: kind, id: message.text("id") ?? "", body: line))
  }
}

/// Decides when one socket gets the events of a CI engine.
///
/// The calls begin in the order of the events, each when the one before has ended or has had its head start. The events come
/// under the name of each setting, and under the former names of this socket until those have none left. An event that several names
/// bring gets one call.
package struct EngineCalls: Sendable {
  package enum Input: Sendable {
    /// It comes once a second.
    case looked(SocketLook)
    case woke
    case received([EngineMessage], name: String)
    case streamEnded(name: String)
    case called(EngineEvent, CallOutcome)
    /// `floor` is the subscriber's position if the sidecar has told it.
    case sent(name: String, floor: UInt64?)
    case sendingFailed(name: String)
    /// No further call begins.
    case stopping
  }

  package enum Action: Hashable, Sendable {
    case subscribe(name: String)
    /// End the stream. The next one brings all open events at once.
    case resubscribe(name: String)
    /// No event waits under this former name any more.
    case retire(name: String)
    /// Answer with `sent` or `sendingFailed`.
    case send(lines: [String], name: String)
    /// Answer with `called`.
    case call(EngineEvent)
    /// Answer with `woke`.
    case wake(afterMilliseconds: Int64)
    /// The open connections may lead to a server that has been replaced.
    case dropConnections
    case log(CallbackNews)
  }

  private struct Held {
    let event: EngineEvent
    /// The names that wait for its answer.
    var names: Set<String> = []
  }

  private struct Running {
    let event: EngineEvent
    let startMilliseconds: Int64
    /// See `CallWindow.note`.
    let place: Int
  }

  private struct Subscription {
    var isOpen = false
    /// The journal's head at the first connection. Later events come under the present name too.
    var head: UInt64?
    /// No event up to this number comes again.
    var floor: UInt64 = 0
    var lines: [String] = []
    /// Nil while no round is under way.
    var sending: [String]?
    /// The sidecar has failed. The next round waits for the next look at the socket.
    var waits = false
    var reports = Interval()
    var renewals = Interval()
    var kicks = Interval()
  }

  /// It is divided by the number of open calls, because these show that the server works on several at a time.
  private static let headStartMilliseconds: Int64 = 50
  private static let renewalMilliseconds = CallQueue.acknowledgeWaitMilliseconds / 3
  private static let kickMilliseconds: Int64 = 600_000

  private let name: String
  private let formerNames: Set<String>
  private var subscriptions: [String: Subscription]
  private var hasOpenedOtherNames = false
  private var epoch: String?
  /// By sequence number.
  private var held: [UInt64: Held] = [:]
  private var waiting = SequenceSet()
  private var running: [UInt64: Running] = [:]
  /// The events that the server has taken while another name may still bring them.
  private var done = SequenceSet()
  private var lastStartMilliseconds: Int64 = 0
  private var notBeforeMilliseconds = Int64.min
  private var refusalPauses = Backoff(firstMilliseconds: 20, longestMilliseconds: 500)
  private var isWakeAsked = false
  private var window = CallWindow()
  private var record = CallRecord()
  private var parked = ParkedCalls()
  private var socket: SocketLook?
  private var isStopping = false
  private var report: CallbackReport
  /// The server takes only a few connections at a time, and the next one should be for an event of the engine.
  package private(set) var isRefused = false

  package init(socket: String, name: String, furtherNames: Set<String> = [], formerNames: Set<String>) {
    self.name = name
    self.formerNames = formerNames
    let names = furtherNames.union(formerNames).union([name])
    subscriptions = Dictionary(uniqueKeysWithValues: names.map { ($0, Subscription()) })
    report = CallbackReport(socket: socket)
  }

  /// Whether a stop would lose no answer.
  package var isIdle: Bool {
    running.isEmpty && subscriptions.values.allSatisfy { $0.sending == nil && ($0.lines.isEmpty || !$0.isOpen) }
  }

  /// `now` is the time on any monotonic clock.
  package mutating func step(_ input: Input, atMilliseconds now: Int64, into actions: inout [Action]) {
    switch input {
    case .looked(let look): take(look, at: now, into: &actions)
    case .woke: isWakeAsked = false
    case .received(let messages, let name): for message in messages { take(message, under: name, into: &actions) }
    case .streamEnded(let name):
      subscriptions[name]?.isOpen = false
      subscriptions[name]?.reports = Interval()
      record.forgetFailures()
    case .called(let event, let outcome): end(event, outcome, at: now)
    case .sent(let name, let floor): endRound(of: name, floor: floor, into: &actions)
    case .sendingFailed(let name):
      let unsent = subscriptions[name]?.sending.take() ?? []
      subscriptions[name]?.lines.insert(contentsOf: unsent, at: 0)
      subscriptions[name]?.waits = true
    case .stopping: isStopping = true
    }
    let mayCall = socket?.isListening == true && !isStopping
    if !mayCall || waiting.isEmpty { isRefused = false }
    if mayCall { beginCall(at: now, into: &actions) }
    for name in subscriptions.keys.sorted() { beginRound(of: name, at: now, into: &actions) }
  }

  // MARK: Events

  private mutating func take(_ message: EngineMessage, under source: String, into actions: inout [Action]) {
    guard subscriptions[source] != nil else { return }
    switch message {
    case .hello(let present, let head):
      if exchange(&epoch, with: present) != present { forgetEvents() }
      subscriptions[source]?.isOpen = true
      if subscriptions[source]?.head == nil { subscriptions[source]?.head = head }
      // Only now does every later event wait for the present name.
      guard !exchange(&hasOpenedOtherNames, with: true) else { return }
      actions += subscriptions.keys.sorted().filter { $0 != name }.map { .subscribe(name: $0) }
    case .event(let event) where done.contains(event.sequence):
      subscriptions[source]?.lines.append(EventAnswer.acknowledge(event.sequence).line)
    case .event(let event):
      if held[event.sequence] == nil { waiting.insert(event.sequence) }
      held[event.sequence, default: Held(event: event)].names.insert(source)
    }
  }

  /// After a restore, the old numbers belong to other events.
  private mutating func forgetEvents() {
    held = [:]
    waiting = SequenceSet()
    running = [:]
    done = SequenceSet()
    for name in subscriptions.keys { subscriptions[name] = Subscription() }
  }

  // MARK: Calls

  private mutating func take(_ look: SocketLook, at now: Int64, into actions: inout [Action]) {
    if socket == nil { actions.append(.subscribe(name: name)) }
    if look.isListening, look != socket {
      record.forgetRefusal()
      window = CallWindow()
      actions.append(.dropConnections)
      if record.failureCount > 0 { actions += subscriptions.keys.sorted().map { .resubscribe(name: $0) } }
    }
    socket = look
    if held.isEmpty { record.forgetRefusal() }
    let former = report
    let oldest = running.values.min { $0.startMilliseconds < $1.startMilliseconds }
    var news: [CallbackNews] = []
    record.update(
      &report, socket: look, oldest: oldest.map { ($0.event.text, $0.startMilliseconds) }, at: now, into: &news)
    actions += news.map { .log($0) }
    for name in subscriptions.keys {
      subscriptions[name]?.waits = false
      if report != former { subscriptions[name]?.reports = Interval() }
    }
  }

  private mutating func beginCall(at now: Int64, into actions: inout [Action]) {
    guard running.count < window.size else { return }
    // The calls about one ID follow each other.
    let busy = Set(running.values.map(\.event.id))
    let next = waiting.sequences.lazy.compactMap { [held] in held[$0]?.event }.first { !busy.contains($0.id) }
    guard let event = next else { return }
    let turn = running.isEmpty ? now : lastStartMilliseconds + Self.headStartMilliseconds / Int64(running.count)
    let start = max(turn, notBeforeMilliseconds)
    guard now >= start else {
      if !exchange(&isWakeAsked, with: true) { actions.append(.wake(afterMilliseconds: start - now)) }
      return
    }
    waiting.remove(event.sequence)
    running[event.sequence] = Running(event: event, startMilliseconds: now, place: running.count + 1)
    lastStartMilliseconds = now
    actions.append(.call(event))
    beginCall(at: now, into: &actions)
  }

  private mutating func end(_ event: EngineEvent, _ outcome: CallOutcome, at now: Int64) {
    guard let call = running[event.sequence], call.event == event else { return }
    running[event.sequence] = nil
    record.note(outcome, of: event.kind, since: call.startMilliseconds, at: now)
    window.note(outcome, place: call.place, tookMilliseconds: now - call.startMilliseconds)
    isRefused = false
    if case .answered = outcome { refusalPauses.reset() }
    switch outcome {
    case .answered(let answer) where answer.isSuccess:
      if record.forgetFailure(of: event.sequence) { parked.noteRecovery() }
      if subscriptions.count > 1 { done.insert(event.sequence) }
      release(event, .acknowledge(event.sequence))
    case .refused:
      isRefused = true
      notBeforeMilliseconds = now + refusalPauses.nextMilliseconds()
      waiting.insert(event.sequence)
    case .answered, .broken, .unanswered:
      record.noteFailure(outcome, of: event.text, sequence: event.sequence, at: now)
      parked.note(failureCount: record.failureCount)
      release(event, .postpone(event.sequence))
    }
  }

  private mutating func release(_ event: EngineEvent, _ answer: EventAnswer) {
    for name in held.removeValue(forKey: event.sequence)?.names ?? [] { subscriptions[name]?.lines.append(answer.line) }
  }

  // MARK: Answers to the sidecar

  private mutating func beginRound(of source: String, at now: Int64, into actions: inout [Action]) {
    guard var subscription = subscriptions[source], subscription.isOpen, subscription.sending == nil,
      !subscription.waits
    else { return }
    let isDue = subscription.reports.restart(after: CallbackReport.intervalMilliseconds, at: now)
    guard isDue || !subscription.lines.isEmpty else { return }
    let answers = exchange(&subscription.lines, with: [])
    subscription.sending = answers
    var lines = answers
    if isDue {
      var own = report
      // The metrics count each call once.
      if source != name { own.tallies = [] }
      lines.insert(own.line, at: 0)
    }
    // Otherwise the sidecar would park the events that wait for the server, and bring them back out of order.
    if subscription.renewals.restart(after: Self.renewalMilliseconds, at: now) {
      lines += held.filter { $0.value.names.contains(source) }.keys.sorted().map { EventAnswer.working($0).line }
    }
    let isKickDue = subscription.kicks.restart(after: Self.kickMilliseconds, at: now)
    if isKickDue || (source == name && parked.takeKick(at: now)) { lines.append(EventAnswer.kick.line) }
    subscriptions[source] = subscription
    actions.append(.send(lines: lines, name: source))
  }

  private mutating func endRound(of source: String, floor: UInt64?, into actions: inout [Action]) {
    subscriptions[source]?.sending = nil
    guard let floor else { return }
    subscriptions[source]?.floor = floor
    done.removeAll(through: subscriptions.values.map(\.floor).min() ?? 0)
    guard formerNames.contains(source), let head = subscriptions[source]?.head, floor >= head else { return }
    subscriptions[source] = nil
    actions.append(.retire(name: source))
  }
}
