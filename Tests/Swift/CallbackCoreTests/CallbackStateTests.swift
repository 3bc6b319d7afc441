import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdClientCore
import Primitives
import Testing

/// A callback whose sidecar answers at once. The test answers for the server.
private struct Bench {
  var state: CallbackState
  var seconds: Int64 = 0
  var socket = SocketLook.listening(identity: "first")
  var staleLines: Set<String> = []
  var refusesAdoptions = false
  /// The test ends the rounds itself.
  var holdsRounds = false
  var questions: [[String]] = []
  var open: [ServerCall] = []
  var lines: [String] = []
  var adopted: [Bytes] = []
  var others: [CallbackAction] = []

  var listings: Int { others.count { $0 == .list } }

  init() throws {
    state = CallbackState(cache: "c", try #require(try CallbackSettings("unix:/s")))
    pass(seconds: 0)
    step(.received([.hello(epoch: "1")]))
  }

  mutating func pass(seconds: Int64) {
    self.seconds += seconds
    step(.looked(socket))
  }

  mutating func evict(_ numbers: ClosedRange<Int>) throws {
    for number in numbers {
      let line = #"{"t":"evict","seq":\#(number),"key":"k\#(number)","why":"expired"}"#
      var message = try #require(try StreamMessage(line: Array(line.utf8)))
      message.set(refs: [])
      step(.received([message]))
    }
  }

  mutating func endCalls(_ outcome: CallOutcome) {
    for call in exchange(&open, with: []) { step(.called(call, outcome)) }
  }

  mutating func list(_ text: String) {
    step(.listed(Array(text.utf8)))
    step(.listingEnded(.complete))
  }

  mutating func step(_ event: CallbackEvent) {
    var actions: [CallbackAction] = []
    state.step(event, atMilliseconds: seconds * 1_000, into: &actions)
    for action in actions {
      switch action {
      case .confirm(let asked):
        questions.append(asked)
        step(.confirmed(areDue: asked.map { !staleLines.contains($0) }))
      case .call(let call): open.append(call)
      case .send(let sent, let adoptions):
        lines += sent
        adopted += adoptions.map(\.key)
        if holdsRounds { continue }
        step(.sent(refusesAdoptions && !adoptions.isEmpty ? .adoptionsFailed(reason: "quota") : .complete))
      case .list:
        others.append(action)
        step(.listingBegan(.init(wallMilliseconds: 0, hasEntries: false)))
      default: others.append(action)
      }
    }
  }
}

@Suite("The calls to a server")
struct CallbackStateTests {
  @Test("A server that hangs for a day gets the same calls again, and the others when it wakes")
  func hangingServer() throws {
    var bench = try Bench()
    try bench.evict(1...20)
    for _ in 0..<24 * 60 {
      bench.pass(seconds: CallOutcome.callSeconds)
      bench.endCalls(.unanswered)
      try #require(bench.open.map(\.sequence).sorted() == Array(1...16))
    }
    #expect(bench.state.report.calls?.reason.contains("has not answered") == true)
    bench.staleLines = ["wip 18"]
    bench.endCalls(.answered(.init(status: 200)))
    #expect(bench.open.map(\.sequence) == [17, 19, 20])
    bench.pass(seconds: 1)
    #expect(bench.state.report.calls == nil)
  }

  @Test("Keys that hang in a server that answers are postponed")
  func hangingKeys() throws {
    var bench = try Bench()
    try bench.evict(1...17)
    bench.pass(seconds: CallOutcome.callSeconds)
    bench.list("[]")
    bench.endCalls(.unanswered)
    #expect(bench.open.map(\.sequence) == [17])
    #expect(bench.lines.count { $0.hasPrefix("nak") } == 16)
  }

  @Test("Quick calls share their confirmations, and one that hangs delays the others by a round at most")
  func sharedConfirmations() throws {
    var bench = try Bench()
    try bench.evict(1...60)
    bench.holdsRounds = true
    bench.questions = []
    for _ in 0..<2 { bench.endCalls(.answered(.init(status: 200))) }
    #expect(bench.questions.map(\.count) == [1, 16])
    bench.open.removeFirst()
    bench.endCalls(.answered(.init(status: 200)))
    #expect(bench.open.isEmpty)
    bench.step(.sent(.complete))
    #expect(bench.open.count == 15)
  }

  @Test("The place of a slow call is taken at once")
  func slowCalls() throws {
    var bench = try Bench()
    try bench.evict(1...60)
    bench.holdsRounds = true
    bench.pass(seconds: 1)
    bench.endCalls(.answered(.init(status: 200)))
    #expect(bench.open.count == 16)
  }

  @Test(
    "A server with one slow worker gets no more calls than it answers in time", arguments: [4, 5, 12, 25] as [Int64])
  func slowWorker(callSeconds: Int64) throws {
    var bench = try Bench()
    try bench.evict(1...100)
    // The worker also carries out the calls that have timed out.
    var queue: [(call: ServerCall, deadline: Int64)] = []
    var workedCount = 0
    while !bench.open.isEmpty || !queue.isEmpty {
      queue += exchange(&bench.open, with: []).map { ($0, bench.seconds + CallOutcome.callSeconds) }
      bench.pass(seconds: 1)
      if bench.seconds.isMultiple(of: callSeconds) {
        let (call, deadline) = queue.removeFirst()
        workedCount += 1
        if deadline >= bench.seconds { bench.step(.called(call, .answered(.init(status: 204)))) }
      }
      for one in queue where one.deadline == bench.seconds { bench.step(.called(one.call, .unanswered)) }
      try #require(workedCount < 140)
    }
    #expect(bench.lines.count { $0.hasSuffix("gone") } >= 80)
  }

  @Test("A call whose connection was refused is confirmed again, and uses up no try")
  func refusal() throws {
    var bench = try Bench()
    try bench.evict(1...2)
    bench.endCalls(.refused(reason: "busy"))
    #expect(bench.open.isEmpty)
    bench.staleLines = ["wip 1"]
    bench.pass(seconds: 1)
    #expect(bench.open.map(\.sequence) == [2])
    #expect(!bench.lines.contains { $0.hasPrefix("nak") })
  }

  @Test("Parked calls are asked for every ten minutes, and failed ones at once for a new server")
  func failures() throws {
    var bench = try Bench()
    try bench.evict(1...1)
    bench.lines = []
    bench.endCalls(.answered(.init(status: 500)))
    bench.pass(seconds: 600)
    #expect(bench.lines.filter { !$0.hasPrefix("{") } == ["nak 1", "kick"])
    bench.socket = .listening(identity: "second")
    bench.pass(seconds: 1)
    #expect(bench.others.contains(.resubscribe))
  }

  @Test("The log gets each new cause of failing calls once")
  func causes() throws {
    var bench = try Bench()
    bench.socket = .unusable(.init("there is no such socket", remedy: "start the server"))
    bench.pass(seconds: 1)
    bench.socket = .listening(identity: "second")
    bench.pass(seconds: 1)
    try bench.evict(1...2)
    bench.endCalls(.answered(.init(status: 500)))
    for _ in 0..<3 { bench.pass(seconds: 1) }
    let reasons = bench.others.compactMap { if case .log(.calls(let problem)) = $0 { problem.reason } else { nil } }
    #expect(reasons.map { $0.contains("status 500") } == [false, true])
  }

  @Test("A call from before a restore acknowledges no event after it")
  func restore() throws {
    var bench = try Bench()
    try bench.evict(1...1)
    bench.step(.streamEnded)
    bench.step(.received([.hello(epoch: "2")]))
    bench.endCalls(.answered(.init(status: 200)))
    #expect(!bench.lines.contains { $0.hasPrefix("ack") })
  }

  @Test("A blob that is deleted during a list gets no lease from it, but its next upload does an hour later")
  func deletedMeanwhile() throws {
    var bench = try Bench()
    try bench.evict(1...1)
    bench.endCalls(.answered(.init(status: 200)))
    bench.list(#"["k1","k2"]"#)
    bench.pass(seconds: 3_599)
    #expect(bench.listings == 1)
    bench.pass(seconds: 1)
    bench.list(#"["k1"]"#)
    #expect(bench.adopted == ["k2", "k1"])
  }

  @Test("A store that refuses the listed blobs still gets answers, and the list is repeated")
  func fullStore() throws {
    var bench = try Bench()
    bench.refusesAdoptions = true
    bench.list(#"["new"]"#)
    try bench.evict(1...1)
    bench.endCalls(.answered(.init(status: 200)))
    bench.pass(seconds: 1)
    #expect(bench.lines.contains("ack 1 gone"))
    #expect(bench.state.report.listing?.reason.contains("quota") == true)
    #expect(bench.listings == 2)
  }

  @Test("A list that trickles for ever is ended")
  func trickle() throws {
    var bench = try Bench()
    for _ in 0..<30 {
      bench.pass(seconds: 60)
      bench.step(.listed(Array(#""k""#.utf8)))
    }
    #expect(bench.others.suffix(2) == [.readOn(true), .readOn(false)])
  }

  @Test("Any name of a machine gives a valid subscriber's name, which the file keeps")
  func names() {
    let cache = String(repeating: "c", count: 64)
    let names = CallbackNames(stored: "", machine: String(repeating: "my höst ", count: 20))
    #expect(Subscription.isValidName(names.name(ofEvictionsIn: cache) + ":pipelines"))
    #expect(CallbackNames(stored: names.text, machine: "other") == names)
  }
}
