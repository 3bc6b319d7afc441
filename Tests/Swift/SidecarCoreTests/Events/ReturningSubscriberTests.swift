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

  @Test("A refused event stays parked beside one that comes back", arguments: ["nak 1", "term 1"])
  func refused(answer: String) throws {
    var bench = SubscriberBench()
    bench.evict(2)
    bench.connect()
    try bench.say(answer)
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
