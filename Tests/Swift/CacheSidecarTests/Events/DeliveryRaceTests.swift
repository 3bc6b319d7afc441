import CacheSidecar
import DeliveryCore
import Primitives
import SidecarCore
import Synchronization
import Testing

/// A hit between the reads of the store with which a sidecar prepares a delivery.
@Suite("Delivery: races", .timeLimit(.minutes(10))) struct DeliveryRaceTests {
  private static let policy = "c:ttl=1h,window=1m,jitter=0,subscribers=reader"

  private final class Sink: EventSink {
    let isCongested = false
    let received = Mutex("")

    var text: String { received.withLock { $0 } }

    func send(_ message: EventMessage) { received.withLock { $0 += message.line } }
    func flush() -> Bool { false }
    func close(with message: EventMessage?) { if let message { send(message) } }
  }

  /// One sidecar writes the eviction of `kept` and a cancel of another entry, and a second sidecar delivers them.
  /// `kept` is hit before the read that follows `reads` others, if there is such a read.
  private func deliver(hittingAfter reads: Int) async throws -> (wasHit: Bool, isEvictionDelivered: Bool) {
    let node = VirtualNode()
    let writer = try await EntryFixture(Self.policy, node: node, hearer: "one")
    let server = try await EntryFixture(Self.policy, node: node, hearer: "other")
    let hub = server.sidecar.hub
    let serving = Task { await hub.run() }
    let subscription = Subscription(name: "reader")
    let sink = Sink()
    try await hub.service(for: subscription).attach(hub.newConnection(), subscription, .stream, sink)
    try await eventually("the greeting") { sink.text.contains(#""t":"hello""#) }

    for key: Bytes in ["kept", "other"] {
      #expect(await writer.hit(key) == .registered)
      #expect(await writer.evict(key) == .evictionStarted)
    }
    #expect(await writer.hit("other") != nil)
    let wasHit = Mutex(false)
    node.interrupt(afterSteps: reads) {
      #expect(await writer.hit("kept") != nil)
      wasHit.withLock { $0 = true }
    }
    try await server.sidecar.journal.catchUp()
    try await eventually("the cancel") { sink.text.contains(#""t":"cancel""#) }
    let result = (wasHit: wasHit.withLock { $0 }, isEvictionDelivered: sink.text.contains(#""t":"evict""#))

    node.state.withLock { $0.interruption = nil }
    serving.cancel()
    await serving.value
    return result
  }

  @Test("A hit before the last read keeps an eviction from being delivered, also if a cancel follows the eviction")
  func hitBetweenReads() async throws {
    for reads in 0... {
      let (wasHit, isEvictionDelivered) = try await deliver(hittingAfter: reads)
      #expect(isEvictionDelivered != wasHit, "after \(reads) reads")
      if wasHit { continue }
      #expect(reads > 1, "the delivery has needed several reads")
      return
    }
  }
}
