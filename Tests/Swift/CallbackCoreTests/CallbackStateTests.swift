import DeliveryCore
import LeaseholdCallbackCore
import Primitives
import SidecarCore
import Testing

@Suite("The calls for evictions")
struct CallbackStateTests {
  private static let failure = CallOutcome.answered(.init(status: 500))

  @Test("A server that hangs for a day gets the same calls again, and the others when it wakes")
  func hangingServer() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...20)
    for _ in 0..<24 * 60 {
      bench.pass(seconds: CallbackBench.callSeconds)
      bench.endCalls(.unanswered)
      try #require(bench.openSequences.sorted() == Array(1...16))
    }
    #expect(bench.state.report.calls?.reason.contains("has not answered") == true)
    #expect(bench.ownAnswers.isEmpty, "these calls count as no try")
    bench.notDue = [18]
    bench.endCalls()
    #expect(bench.openSequences == [17, 19, 20])
    bench.pass(seconds: 1)
    #expect(bench.state.report.calls == nil)
  }

  @Test("Keys that hang in a server that answers are postponed")
  func hangingKeys() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...17)
    bench.pass(seconds: CallbackBench.callSeconds)
    bench.list("[]")
    bench.endCalls(.unanswered)
    #expect(bench.openSequences == [17])
    #expect(bench.ownAnswers == (1...16).map(SubscriberOp.nak))
  }

  @Test("Quick calls share their confirmations, and one that hangs delays the others by ten milliseconds")
  func sharedConfirmations() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...60)
    bench.endCalls()
    #expect(bench.questions.map(\.count) == [16, 16])
    bench.open.removeFirst()
    bench.endCalls()
    #expect(bench.open.isEmpty)
    #expect(bench.others.last == .wake(after: .milliseconds(10)))
    bench.pass(milliseconds: 10)
    #expect(bench.open.count == 15)
  }

  @Test("The place of a slow call is taken at once")
  func slowCalls() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...60)
    bench.pass(seconds: 1)
    bench.endCalls()
    #expect(bench.open.count == 16)
  }

  @Test(
    "A server with one slow worker gets no more calls than it answers in time", arguments: [4, 5, 12, 25] as [Int64])
  func slowWorker(callSeconds: Int64) throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...100)
    // The worker also carries out the calls that have timed out.
    var queue: [(ticket: Int, deadline: Int64)] = []
    var workedCount = 0
    var seconds: Int64 = 0
    while !bench.open.isEmpty || !queue.isEmpty {
      queue += exchange(&bench.open, with: []).map { ($0.ticket, seconds + CallbackBench.callSeconds) }
      bench.pass(seconds: 1)
      seconds += 1
      if seconds.isMultiple(of: callSeconds) {
        let (ticket, deadline) = queue.removeFirst()
        workedCount += 1
        if deadline >= seconds { bench.step(.called(ticket: ticket, .answered(.init(status: 204)))) }
      }
      for one in queue where one.deadline == seconds { bench.step(.called(ticket: one.ticket, .unanswered)) }
      try #require(workedCount < 140)
    }
    #expect(bench.ownAnswers.count { if case .acknowledge(_, true) = $0 { true } else { false } } >= 80)
  }

  @Test("A call whose connection was refused is confirmed again, and uses up no try")
  func refusal() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...2)
    bench.endCalls(.refused(reason: "busy"))
    #expect(bench.open.isEmpty)
    bench.notDue = [1]
    bench.pass(seconds: 1)
    #expect(bench.openSequences == [2])
    #expect(bench.ownAnswers == [.ack(1)])
  }

  @Test("A new server gets the failed calls at once")
  func failures() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...1)
    bench.endCalls(Self.failure)
    #expect(bench.ownAnswers == [.nak(1)])
    bench.socket = .listening(identity: "second")
    bench.pass(seconds: 1)
    #expect(bench.others.contains(.resubscribe(name: CallbackBench.name)))
  }

  @Test("Repeated evictions go before the backlog, in half of the places, and in all when nothing else waits")
  func repeats() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...100)
    for _ in 0..<2 { bench.endCalls(Self.failure) }
    bench.evict(1...32)
    bench.endCalls()
    #expect(bench.openSequences == Array(1...8) + Array(49...56))

    var idle = try CallbackBench.ofCache()
    idle.evict(1...16)
    idle.endCalls(Self.failure)
    idle.evict(1...16)
    #expect(idle.openSequences == Array(1...16))
  }

  @Test("A first failed try among successes is not a fault, but the second is")
  func droppedCall() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...3)
    bench.endFirst(.broken(reason: "closed"))
    bench.endCalls()
    bench.pass(seconds: 1)
    #expect(bench.state.report.calls == nil)
    bench.evict(1...1)
    bench.endFirst(.broken(reason: "closed"))
    bench.pass(seconds: 1)
    #expect(bench.state.report.calls?.code == .failingCall)
  }

  @Test("A failed call that never comes again is not a fault", arguments: [true, false])
  func endedElsewhere(isBeforeAnswer: Bool) throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...1)
    if isBeforeAnswer { bench.receipt.stale = [.nak(1)] }
    bench.endCalls(Self.failure)
    bench.pass(seconds: 1)
    #expect((bench.state.report.calls == nil) == isBeforeAnswer)
    bench.receipt.floor = 1
    for _ in 0..<2 { bench.pass(seconds: 3) }
    #expect(bench.state.report.calls == nil)
  }

  @Test("A blob follows its referrer, and is postponed while that fails")
  func referrers() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...1, refs: ["k2"])
    bench.evict(2...2)
    bench.pass(seconds: 1)
    #expect(bench.openSequences == [1])
    bench.endCalls(Self.failure)
    #expect(bench.ownAnswers == [.nak(1), .nak(2)])
    bench.evict(1...1, refs: ["k2"])
    bench.evict(2...2)
    #expect([bench.endFirst(), bench.endFirst()] == [1, 2])
  }

  @Test("A cancel ends a waiting eviction without a call, and is answered after an open one")
  func cancels() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...17)
    bench.receive([.cancel(sequence: 18, of: 17, EntryName(cache: "c", key: "k17"), generation: 2)])
    bench.receive([.cancel(sequence: 19, of: 1, EntryName(cache: "c", key: "k1"), generation: 2)])
    #expect(bench.ownAnswers == [.ack(18)])
    bench.endFirst()
    #expect(bench.ownAnswers == [.ack(18), .gone(1), .ack(19)])
    bench.endCalls()
    #expect(bench.open.isEmpty)
  }

  @Test("A veto that comes too late is a failed try")
  func lateVeto() throws {
    var bench = try CallbackBench.ofCache()
    let veto = SubscriberOp.keep(1, ttlMilliseconds: nil)
    bench.evict(1...1)
    bench.receipt.stale = [veto]
    bench.endCalls(.answered(.init(status: 409)))
    #expect(bench.ownAnswers == [veto, .nak(1, afterMilliseconds: 60_000)])
  }

  @Test("The log gets each new cause of failing calls once")
  func causes() throws {
    var bench = try CallbackBench.ofCache()
    bench.socket = .unusable(.noSocket)
    bench.pass(seconds: 1)
    bench.socket = .listening(identity: "second")
    bench.pass(seconds: 1)
    bench.evict(1...2)
    bench.endCalls(Self.failure)
    for _ in 0..<3 { bench.pass(seconds: 1) }
    let codes = bench.others.compactMap { if case .log(.calls(let problem)) = $0 { problem.code } else { nil } }
    #expect(codes == [.noSocket, .failingCall])
  }

  @Test("A call from before a restore acknowledges no event after it")
  func restore() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...1)
    bench.step(.streamEnded(name: CallbackBench.name))
    bench.step(.received([.hello(epoch: 2, head: 1)], name: CallbackBench.name))
    bench.evict(1...1)
    bench.endFirst()
    #expect(bench.ownAnswers.isEmpty)
    #expect(bench.openSequences == [1])
  }

  @Test("A blob that is deleted during a list gets no lease from it, but its next upload does an hour later")
  func deletedMeanwhile() throws {
    var bench = try CallbackBench.ofCache()
    bench.evict(1...1)
    bench.endCalls()
    bench.list(#"["k1","k2"]"#)
    bench.pass(seconds: 3_599)
    #expect(bench.listings == 1)
    bench.pass(seconds: 1)
    bench.list(#"["k1"]"#)
    #expect(bench.adopted == ["k2", "k1"])
  }

  @Test("A store that refuses the listed blobs still gets answers, and the list is repeated")
  func fullStore() throws {
    var bench = try CallbackBench.ofCache()
    bench.refusesAdoptions = true
    bench.list(#"["new"]"#)
    bench.evict(1...1)
    bench.endCalls()
    bench.pass(seconds: 1)
    #expect(bench.ownAnswers == [.gone(1)])
    #expect(bench.state.report.listing?.reason.contains("quota") == true)
    #expect(bench.listings == 2)
  }

  @Test("A list that trickles for ever is ended")
  func trickle() throws {
    var bench = try CallbackBench.ofCache()
    for _ in 0..<30 {
      bench.pass(seconds: 60)
      bench.step(.listing(.part(Array(#""k""#.utf8))))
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
