import DeliveryCore
import Testing

/// A callback counts no tries itself, so these rules of the subscriber are all that it has.
@Suite struct CallbackParkingTests {
  private static let week: Int64 = 7 * 86_400_000

  private func connected(inflight: Int) -> SubscriberBench {
    var bench = SubscriberBench()
    bench.connect(inflight: inflight, ackWait: Self.week)
    bench.step(.op(.callback(CallbackReport(socket: "/run/server.sock")), request: 0))
    return bench
  }

  @Test("Failing events take at most half of the room, and the others come again after ten minutes")
  func room() throws {
    var bench = connected(inflight: 4)
    bench.evict(6)
    for sequence in 1...4 { try bench.say("nak \(sequence)") }
    #expect(Array(bench.state.parked.sequences) == [3, 4])
    #expect(bench.take().filter { $0.contains("evict") } == evicts(1...6))
    for sequence in 5...6 { try bench.say("ack \(sequence)") }
    bench.wait(599_000)
    #expect(!bench.take().contains { $0.contains("evict 3") })
    bench.wait(1_000)
    #expect(bench.take().contains { $0.contains("evict 3") })
  }

  @Test("When a call that had failed succeeds, the parked events come at once")
  func recovery() throws {
    var bench = connected(inflight: 4)
    bench.evict(3)
    for sequence in 1...3 { try bench.say("nak \(sequence)") }
    bench.wait(2_000)
    #expect(!bench.take().contains { $0.contains("evict 3 try 2") })
    try bench.say("ack 1")
    bench.wait(1)
    #expect(bench.take().contains { $0.contains("evict 3") })
  }
}
