import CacheSidecar
import DeliveryCore

/// A consumer's connection to the event socket of a sidecar. The commands arrive in order, and so do the messages.
final class SimulatedConnection: EventSink, @unchecked Sendable {
  let sidecar: SimulatedSidecar
  let isCongested = false
  private let place: Int
  private let name: String
  private let (commands, input) = AsyncStream<SubscriberOp>.makeStream()
  private var lastEvent: EvictEvent?

  /// `place` is the consumer's.
  init(_ subscription: Subscription, place: Int, to sidecar: SimulatedSidecar) {
    self.sidecar = sidecar
    self.place = place
    name = subscription.name
    sidecar.start { await self.serve(subscription) }
  }

  private var world: World { sidecar.world }

  private func serve(_ subscription: Subscription) async {
    guard let hub = sidecar.product?.hub else { return }
    let number = hub.newConnection()
    // While the store does not answer, the consumer connects again.
    guard let service = try? await hub.service(for: subscription) else { return close(with: nil) }
    await service.attach(number, subscription, .stream, self)
    for await op in commands { await service.perform(op, connection: number) { self.tell($0) } }
    await service.detach(number)
  }

  // MARK: The consumer's side

  func ask(_ op: SubscriberOp) { sidecar.wake { input.yield(op) } }
  func hangUp() { sidecar.wake { input.finish() } }

  // MARK: The sidecar's side

  func send(_ message: EventMessage) {
    guard !sidecar.isStopped else { return }
    switch message {
    case .evict(let event): deliver([event])
    case .evictBatch(let events): deliver(events)
    case .cancel, .gap: tell(message)
    case .hello, .heartbeat, .notice, .ok, .failure: break
    }
  }

  func flush() -> Bool { false }

  func close(with message: EventMessage?) {
    input.finish()
    if !sidecar.isStopped { world.schedule(.consumer(place, .closed(self)), afterMicroseconds: 100) }
  }

  private func deliver(_ given: [EvictEvent]) {
    if world.mistake == .skipsDeliveries { return ask(.acknowledge(.only(given.map(\.sequence)), blobIsGone: false)) }
    let events = given + (world.mistake == .deliversUnchecked ? [lastEvent].compactMap(\.self) : [])
    lastEvent = given.last
    // The sidecar checks evictions by a read, and delivers them as soon as it has the answer.
    for event in events {
      world.cacheOracle.delivers(event, to: name, checkedAt: sidecar.node.oldestReadAt ?? world.now, world)
    }
    tell(.evictBatch(events))
  }

  private func tell(_ message: EventMessage) {
    if !sidecar.isStopped { world.schedule(.consumer(place, .told(message, self)), afterMicroseconds: 100) }
  }
}
