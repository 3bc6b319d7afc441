import DeliveryCore
import LeaseholdCallbackCore
import Primitives
import SidecarCore
import Testing

/// A callback whose sidecar answers at once. The test answers for the server.
struct CallbackBench {
  static let name = "new"
  static let callSeconds = CallOutcome.timeLimit.components.seconds

  var state: CallbackState
  var now = MonotonicTime(nanoseconds: 0)
  var socket = SocketLook.listening(identity: "first")
  var notDue: Set<UInt64> = []
  var receipt = Receipt()
  var refusesAdoptions = false
  /// Whether the connection of an event for a CI engine is there at once.
  var connects = true
  var questions: [[UInt64]] = []
  var open: [(call: Call, ticket: Int)] = []
  /// By the subscriber's name.
  var answers: [String: [SubscriberOp]] = [:]
  var adopted: [Bytes] = []
  var others: [CallbackAction] = []

  var openSequences: [UInt64] { open.map(\.call.sequence) }
  var listings: Int { others.count { $0 == .list } }
  var ownAnswers: [SubscriberOp] { answers[Self.name] ?? [] }

  static func ofCache() throws -> CallbackBench {
    CallbackBench(.evictions(cache: "c", name: name, try #require(try CallbackSettings("unix:/s"))))
  }

  static func ofEngine(formerNames: Set<String> = []) -> CallbackBench {
    var engine = CallbackNames.Engine(socketPath: "/s", name: name)
    engine.formerNames = formerNames
    return CallbackBench(.engine(engine))
  }

  private init(_ duty: CallbackState.Duty) {
    state = CallbackState(duty)
    pass(seconds: 0)
    step(.received([.hello(epoch: 1, head: 2)], name: Self.name))
  }

  mutating func pass(seconds: Int64) {
    now = now + .seconds(seconds)
    step(.looked(socket))
    step(.woke)
  }

  mutating func pass(milliseconds: Int64) {
    now = now + .milliseconds(milliseconds)
    step(.woke)
  }

  mutating func receive(_ messages: [EventMessage], as name: String = name) {
    step(.received(CallbackMessage.all(in: messages), name: name))
  }

  mutating func evict(_ numbers: ClosedRange<UInt64>, refs: [Bytes] = []) {
    let events = numbers.map { number in
      var event = EvictEvent(
        sequence: number, entry: EntryName(cache: "c", key: Bytes("k\(number)")), generation: 1, reason: .expired,
        sizeBytes: 1, idleMilliseconds: 0, registeredAtMilliseconds: 0, lastUseMilliseconds: 0, attempt: 1)
      event.refs = refs
      return event
    }
    receive([.evictBatch(events)])
  }

  mutating func cancelPipelines(_ numbers: ClosedRange<UInt64>, as name: String = name, id: String? = nil) {
    receive(numbers.map { .notice(sequence: $0, .pipelineCancel(id: id ?? "p\($0)", by: "", note: "")) }, as: name)
  }

  mutating func endCalls(_ outcome: CallOutcome = .answered(.init(status: 204))) {
    for one in exchange(&open, with: []) { step(.called(ticket: one.ticket, outcome)) }
  }

  /// Returns the number of the call.
  @discardableResult
  mutating func endFirst(_ outcome: CallOutcome = .answered(.init(status: 204))) -> UInt64 {
    let one = open.removeFirst()
    step(.called(ticket: one.ticket, outcome))
    return one.call.sequence
  }

  mutating func list(_ text: String) {
    step(.listing(.part(Array(text.utf8))))
    step(.listing(.ended(.complete)))
  }

  mutating func step(_ event: CallbackEvent) {
    var actions: [CallbackAction] = []
    state.step(event, at: now, into: &actions)
    for action in actions { carryOut(action) }
  }

  private mutating func carryOut(_ action: CallbackAction) {
    switch action {
    case .subscribe(let name): step(.received([.hello(epoch: 1, head: 2)], name: name))
    case .confirm(let sequences, _):
      questions.append(sequences)
      step(.confirmed(areDue: sequences.map { !notDue.contains($0) }))
    case .call(let call, let ticket):
      open.append((call, ticket))
      if call.deletion == nil, connects { step(.connected(ticket: ticket)) }
    case .send(let round, let name):
      answers[name, default: []] += round.ops.filter { if case .callback = $0 { false } else { true } }
      adopted += round.adoptions?.blobs.map(\.key) ?? []
      let isRefused = refusesAdoptions && round.adoptions != nil
      let own = receipt
      receipt.stale = []
      step(.sent(isRefused ? .adoptionsFailed(own, reason: "quota") : .complete(own), name: name))
    case .list:
      others.append(action)
      step(.listing(.began(.init(wallMilliseconds: 0, hasEntries: false))))
    default: others.append(action)
    }
  }
}

extension SubscriberOp {
  static func ack(_ sequence: UInt64) -> SubscriberOp { .acknowledge(.only([sequence]), blobIsGone: false) }
  static func gone(_ sequences: UInt64...) -> SubscriberOp { .acknowledge(.only(sequences), blobIsGone: true) }
  static func nak(_ sequence: UInt64) -> SubscriberOp { .nak(sequence, afterMilliseconds: nil) }
}
