import DeliveryCore
import LeaseholdCallbackCore
import Primitives
import Testing

/// The calls for an engine, with a sidecar that answers at once. The test answers for the server.
private struct Bench {
  var state: EngineCalls
  var now: Int64 = 0
  var floor: UInt64 = 0
  var open: [EngineEvent] = []
  var lines: [String: [String]] = [:]
  var others: [EngineCalls.Action] = []

  init(formerNames: Set<String> = []) {
    state = EngineCalls(socket: "/s", name: "new", formerNames: formerNames)
    step(.looked(.listening(identity: "first")))
  }

  mutating func receive(_ numbers: ClosedRange<Int>, as name: String = "new", id: String? = nil) throws {
    let lines = numbers.map { #"{"t":"pipeline-cancel","seq":\#($0),"id":"\#(id ?? "p\($0)")"}"# }
    step(.received(try lines.compactMap { try EngineMessage(line: Array($0.utf8)) }, name: name))
  }

  /// Returns the number of the call.
  @discardableResult
  mutating func endFirst(_ outcome: CallOutcome = .answered(.init(status: 204))) -> UInt64 {
    let event = open.removeFirst()
    step(.called(event, outcome))
    return event.sequence
  }

  mutating func pass(milliseconds: Int64) {
    now += milliseconds
    step(.woke)
  }

  mutating func step(_ input: EngineCalls.Input) {
    var actions: [EngineCalls.Action] = []
    state.step(input, atMilliseconds: now, into: &actions)
    for action in actions {
      switch action {
      case .subscribe(let name): step(.received([.hello(epoch: "1", head: 2)], name: name))
      case .call(let event): open.append(event)
      case .send(let sent, let name):
        lines[name, default: []] += sent.filter { $0.hasPrefix("ack") || $0.hasPrefix("nak") }
        step(.sent(name: name, floor: floor))
      default: others.append(action)
      }
    }
  }
}

@Suite("The calls for a CI engine")
struct EngineCallsTests {
  @Test("Quick calls follow each other, also after a refused connection, and a failing one holds up no other")
  func order() throws {
    var bench = Bench()
    try bench.receive(1...3)
    #expect(bench.open.count == 1)
    bench.endFirst(.refused(reason: "busy"))
    #expect(bench.state.isRefused)
    bench.pass(milliseconds: 20)
    #expect([bench.endFirst(.answered(.init(status: 409))), bench.endFirst(), bench.endFirst()] == [1, 2, 3])
    #expect(bench.lines["new"] == ["nak 1", "ack 2", "ack 3"])
    #expect(!bench.state.isRefused)
  }

  @Test("Slow calls are joined by up to 16, but not by one about the same ID")
  func slowCalls() throws {
    var bench = Bench()
    try bench.receive(1...2, id: "same")
    try bench.receive(3...30)
    for _ in 0..<100 { bench.pass(milliseconds: 10) }
    #expect(bench.open.map(\.sequence) == [1] + Array(3...17))
  }

  @Test("An event that several names bring gets one call, and a former name ends when it has none left")
  func formerNames() throws {
    var bench = Bench(formerNames: ["a", "b"])
    try bench.receive(1...2, as: "a")
    try bench.receive(1...1, as: "b")
    #expect([bench.endFirst(), bench.endFirst()] == [1, 2])
    #expect(!bench.others.contains(.retire(name: "a")))
    bench.floor = 2
    try bench.receive(2...2, as: "b")
    #expect(bench.open.isEmpty)
    #expect(bench.lines["a"] == ["ack 1", "ack 2"])
    #expect(bench.lines["b"] == ["ack 1", "ack 2"])
    bench.pass(milliseconds: CallbackReport.intervalMilliseconds)
    #expect(bench.others.suffix(2) == [.retire(name: "b"), .retire(name: "a")])
  }

  @Test("A cancel from before a restore acknowledges no event after it")
  func restore() throws {
    var bench = Bench()
    try bench.receive(1...1)
    bench.step(.streamEnded(name: "new"))
    bench.step(.received([.hello(epoch: "2", head: 0)], name: "new"))
    bench.endFirst()
    #expect(bench.lines["new"] == [])
  }

  @Test("Each setting has a name, and a stored name without a setting is a former one")
  func names() throws {
    let stored = "m\ncallback-a:pipelines@m\ncallback-b:pipelines@m\ncallback-gone:pipelines@m\ncallback-a@m\n"
    var plan = CallbackPlan()
    plan.caches["a"] = try CallbackSettings("unix:/1;kinds=pipeline-cancel")
    plan.caches["b"] = try CallbackSettings("unix:/1;kinds=confirm-timeout")
    plan.engine = try CallbackSettings.forEngine("unix:/2")
    let engines = CallbackNames(stored: stored, machine: "other").engines(of: plan)
    #expect(engines.map(\.name) == ["callback:pipelines@m", "callback-a:pipelines@m"])
    #expect(engines.map(\.formerNames) == [["callback-gone:pipelines@m"], []])
    #expect(engines.map(\.furtherNames) == [[], ["callback-b:pipelines@m"]])
    #expect(engines.map(\.kinds.count) == [3, 2])
  }
}
