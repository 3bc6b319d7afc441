import DeliveryCore
import Testing

@Suite struct SubscriberTimerTests {
  @Test("A subscriber needs a timer only while an event waits for its answer")
  func idle() throws {
    var bench = SubscriberBench()
    bench.connect()
    #expect(!bench.state.needsClock)
    bench.evict()
    #expect(bench.state.needsClock)
    try bench.say("ack 1")
    #expect(!bench.state.needsClock)
  }

  @Test("An event that waits for its answer needs no look before its deadline")
  func deadline() throws {
    var bench = SubscriberBench()
    bench.connect()
    #expect(bench.state.nextClockTime == nil)
    bench.evict()
    let deadline = try #require(bench.state.nextClockTime)
    #expect(deadline == bench.now + bench.state.acknowledgeWaitMilliseconds)
    try bench.say("nak 1")
    #expect(try #require(bench.state.nextClockTime) < deadline)
  }

  @Test("A read that has failed is repeated, although no event waits")
  func failedRead() {
    var bench = SubscriberBench()
    bench.connect()
    _ = bench.take()
    bench.holdsReads = true
    bench.evict()
    bench.step(.readFailed)
    bench.holdsReads = false
    bench.wait(999)
    #expect(bench.take().isEmpty)
    bench.wait(1)
    #expect(bench.take() == evicts(1...1))
  }
}
