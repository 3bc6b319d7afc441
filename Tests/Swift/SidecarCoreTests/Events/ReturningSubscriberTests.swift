import DeliveryCore
import Primitives
import Testing

@Suite struct ReturningSubscriberTests {
  private static let ackWait: Int64 = 60_000

  @Test("A new connection gets an unanswered event, whether it is parked or has had its last try", arguments: [0, 1])
  func hung(missingWaits: Int) {
    var bench = SubscriberBench()
    bench.evict()
    bench.connect()
    for _ in 0..<Limits.maxDeliveryTries - missingWaits { bench.wait(Self.ackWait) }
    #expect(bench.state.parked.count == 1 - missingWaits)
    _ = bench.take()
    bench.connect()
    #expect(bench.take() == ["1: closed fenced", "2: hello 0", "2: evict 1 try 1"])
    #expect(bench.state.parked.isEmpty)
  }

  /// Answers each try of the first event with `nak`, and leaves the last delay running.
  private func benchAfterLastNak(inflight: Int = 10) throws -> SubscriberBench {
    var bench = SubscriberBench()
    bench.evict()
    bench.connect(inflight: inflight)
    for _ in 1..<Limits.maxDeliveryTries {
      try bench.say("nak 1 1s")
      bench.wait(1_000)
    }
    try bench.say("nak 1 1s")
    _ = bench.take()
    return bench
  }

  @Test("A new connection gets an event that has had `nak` for all its tries", arguments: [0, 1_000])
  func postponed(waitMilliseconds: Int64) throws {
    var bench = try benchAfterLastNak()
    bench.wait(waitMilliseconds)
    bench.connect()
    #expect(bench.take() == ["1: closed fenced", "2: hello 0", "2: evict 1 try 1"])
    #expect(bench.state.statistics.parked == 0)
  }

  @Test("A parked event gets one more try after each pause, behind new events, and counts as parked meanwhile")
  func retries() throws {
    var bench = try benchAfterLastNak(inflight: 1)
    let pause = Int64(Limits.maxDeliveryTries) * Self.ackWait
    bench.wait(1_000)
    bench.wait(pause - 1)
    #expect(bench.take() == [])
    bench.evict(2)
    bench.wait(1)
    try bench.say("ack 2")
    try bench.say("ack 3")
    #expect(bench.take().filter { $0.contains("evict") } == evicts(2...3) + ["1: evict 1 try 20"])
    #expect(bench.state.statistics.parked == 1)
    try bench.say("nak 1")
    #expect(bench.state.parked.contains(1))
    bench.wait(pause)
    #expect(bench.take().last == "1: evict 1 try 20")
    try bench.say("ack 1")
    #expect(bench.state.statistics.parked == 0)
  }

  @Test("A poll after an absence gets new events before one that was parked after `nak`")
  func rarePolls() throws {
    var bench = try benchAfterLastNak()
    bench.wait(1_000)
    bench.step(.detached(connection: 1))
    bench.evict()
    bench.connect(.poll(limit: 1))
    #expect(bench.take() == ["2: evict 2 try 1"])
    bench.step(.detached(connection: 2))
    try bench.say("ack 2")
    bench.connect(.poll(limit: 1))
    #expect(bench.take().last == "3: evict 1 try 20")
  }

  @Test("An event stays parked after `term`, beside one that comes back")
  func terminated() throws {
    var bench = SubscriberBench()
    bench.evict(2)
    bench.connect()
    try bench.say("term 1")
    for _ in 0..<Limits.maxDeliveryTries { bench.wait(Self.ackWait) }
    _ = bench.take()
    bench.connect()
    #expect(bench.take() == ["1: closed fenced", "2: hello 0", "2: evict 2 try 1"])
    #expect(bench.state.parked == SequenceSet([1...1]))
  }

  @Test("A subscriber gets past an event that has ended each of its connections")
  func crashing() {
    var bench = SubscriberBench()
    bench.evict(2)
    for _ in 0...Limits.maxDeliveryTries { bench.connect(inflight: 1) }
    #expect(bench.take().last == "21: evict 2 try 1")
  }

  @Test("Of the polls, only one after an absence is a return")
  func polling() {
    var bench = SubscriberBench()
    func poll() -> [String] {
      bench.connect(.poll(limit: 10))
      bench.step(.detached(connection: bench.lastConnection))
      return bench.take()
    }
    bench.evict()
    for _ in 0...2 * Limits.maxDeliveryTries {
      _ = poll()
      bench.wait(Self.ackWait / 2)
    }
    #expect(poll() == [])
    #expect(bench.state.parked.contains(1))
    bench.wait(Self.ackWait)
    let events = poll()
    #expect(events == evicts(1...1, connection: Int(bench.lastConnection)))
  }
}
