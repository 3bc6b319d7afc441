import Primitives
import Testing

/// Tests what an acknowledgement does, and when.
@Suite struct EventAcknowledgementTests {
  @Test("ok is sent only after the commit")
  func commit() throws {
    var bench = SubscriberBench()
    bench.evict(2)
    bench.connect()
    _ = bench.take()
    bench.answersSettlements = false
    try bench.say("ack 1 2")
    bench.wait(120_000)
    #expect(bench.take() == [], "no answer, and no second delivery of what is being committed")
    bench.commitUnanswered()
    #expect(bench.take() == ["ok 2"])
  }

  @Test("An acknowledgement that is being committed is not committed again", arguments: [false, true]) func once(
    firstFails: Bool
  ) throws {
    var bench = SubscriberBench()
    bench.evict(5)
    bench.connect()
    _ = bench.take()
    bench.answersSettlements = false
    try bench.say("ack to 3")
    try bench.say("ack to 5")
    #expect(bench.unanswered.map { $0.evictions.map(\.sequence) } == [[1, 2, 3], [4, 5]])
    if firstFails { bench.step(.unsettled(bench.unanswered.removeFirst())) }
    bench.commitUnanswered()
    #expect(bench.take() == [firstFails ? "err unavailable" : "ok 3", "ok 5"])
  }

  @Test("A failed commit acknowledges nothing")
  func failure() throws {
    var bench = SubscriberBench()
    bench.evict(2)
    bench.connect(ackWait: 5_000)
    _ = bench.take()
    bench.answersSettlements = false
    try bench.say("ack to 2")
    bench.step(.unsettled(bench.unanswered.removeFirst()))
    #expect(bench.take() == ["err unavailable"])
    #expect(bench.state.cursor.floor == 0)
    bench.answersSettlements = true
    bench.wait(5_000)
    #expect(bench.take() == evicts(1...2, try: 2))
  }

  @Test("A failed commit keeps items that need no delivery acknowledged")
  func skippedItems() throws {
    var bench = SubscriberBench()
    bench.evict(1)
    bench.connect()
    bench.cancel(1)
    bench.notDue.insert(3)
    bench.evict(1)
    #expect(bench.state.cursor.contains(3))
    bench.answersSettlements = false
    try bench.say("ack 2")
    #expect(bench.unanswered.first?.passed.ranges == [1...3])
    bench.step(.unsettled(bench.unanswered.removeFirst()))
    bench.wait(1_000)
    #expect(bench.unanswered.first?.passed.ranges == [3...3])
  }

  @Test("A blob is reported as gone even after its event is settled")
  func goneBlob() throws {
    var bench = SubscriberBench()
    bench.evict(1)
    bench.connect()
    try bench.say("ack 1")
    bench.answersSettlements = false
    try bench.say("ack 1 gone")
    let settlement = try #require(bench.unanswered.first)
    #expect(settlement.blobIsGone)
    #expect(settlement.unread.contains(1))
  }

  @Test("Acknowledgements of deliveries from before a restart count")
  func restart() throws {
    var bench = SubscriberBench()
    bench.evict(5)
    try bench.say("ack 4")
    #expect(bench.take() == ["ok 0"])
    try bench.say("ack to 2")
    #expect(bench.take() == ["ok 2"])
    try bench.say("ack to 6")
    #expect(bench.take() == ["err stale"], "beyond the head there is nothing to acknowledge")
    bench.connect()
    #expect(bench.take() == ["1: hello 2", "1: evict 3 try 1", "1: evict 5 try 1"])
  }

  @Test("Items beyond the known head can be acknowledged")
  func beyondHead() throws {
    var bench = SubscriberBench()
    bench.connect()
    bench.evict(3, head: 1)
    #expect(bench.take() == ["1: hello 0"] + evicts(1...3))
    try bench.say("ack 3")
    #expect(bench.take() == ["ok 0"])
    try bench.say("ack to 3")
    #expect(bench.take() == ["ok 3"])
  }
}
