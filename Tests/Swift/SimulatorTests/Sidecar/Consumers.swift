import DeliveryCore
import Primitives
import Raft

/// A consumer of evictions that deletes blobs. Sometimes it rejects an event, is slow, vetoes, gives up, or dies.
struct Consumer {
  enum Step {
    case connect
    /// A message, with the connection on which it arrived.
    case told(EventMessage, SimulatedConnection)
    case closed(SimulatedConnection)
    /// The process with this number has finished its work on the event.
    case done(UInt64, life: Int)
  }

  let subscription: Subscription
  var connection: SimulatedConnection?
  private(set) var life = 0
  /// Events whose blob was deleted or that were cancelled: if they are delivered again, they are acknowledged at once.
  var finished: Set<UInt64> = []
  /// Events received but not finished.
  var open: Set<UInt64> = []
  var vetoed: Set<UInt64> = []

  init(_ subscription: Subscription) { self.subscription = subscription }

  /// The blobs remain, but the work in progress is lost.
  mutating func died() {
    life += 1
    disconnected()
  }

  mutating func disconnected() { connection = nil }

  static var all: [Consumer] {
    var janitor = Subscription(name: "janitor")
    janitor.inflight = 8
    janitor.batch = 4
    janitor.ackWaitMilliseconds = 1_000
    var mirror = Subscription(name: "mirror")
    mirror.cache = "c"
    mirror.inflight = 3
    mirror.ackWaitMilliseconds = 1_500
    return [Consumer(janitor), Consumer(mirror)]
  }
}

extension World {
  func consumerActs(_ place: Int, _ step: Consumer.Step) {
    switch step {
    case .connect:
      schedule(.consumer(place, .connect), afterMilliseconds: random(200, 600))
      // This mistake shows only while the subscriber has never connected.
      if mistake == .settlesAlone, consumers[place].subscription.name == "mirror", now < 15_000 * Self.millisecond {
        return
      }
      // Request the events again that it gave up or that were tried too often.
      if random(0, 3) == 0 { consumers[place].connection?.ask(.kick) }
      guard consumers[place].connection == nil, let sidecar = anySidecar() else { return }
      consumers[place].connection = SimulatedConnection(consumers[place].subscription, place: place, to: sidecar)
    case .told(let message, let connection):
      if consumers[place].connection === connection { consumerIsTold(place, message) }
    case .closed(let connection): if consumers[place].connection === connection { consumers[place].disconnected() }
    case .done(let sequence, let life):
      guard consumers[place].life == life else { return }
      consumers[place].open.remove(sequence)
      consumers[place].finished.insert(sequence)
      acknowledge(sequence, place)
    }
  }

  private func consumerIsTold(_ place: Int, _ message: EventMessage) {
    switch message {
    case .evictBatch(let events):
      for event in events where consumers[place].connection != nil { consider(event, place) }
    case .evict(let event): consider(event, place)
    case .cancel(let sequence, let of, _, _, _, _):
      cacheOracle.isCancelled(sequence, at: consumers[place].subscription.name)
      consumers[place].open.remove(of)
      consumers[place].finished.insert(of)
      consumers[place].finished.insert(sequence)
      consumers[place].connection?.ask(.acknowledge(.only([sequence]), blobIsGone: false))
    case .gap(let first):
      oracle.violate("\(consumers[place].subscription.name) has missed everything before \(first)")
    case .failure(let refused):
      for event in refused.stale
      where event.livingGeneration != nil && !consumers[place].vetoed.contains(event.sequence) {
        cacheOracle.isStale(event.sequence, at: consumers[place].subscription.name, &oracle)
      }
    case .hello, .heartbeat, .ok, .notice: break
    }
  }

  private func consider(_ event: EvictEvent, _ place: Int) {
    let name = consumers[place].subscription.name
    let sequence = event.sequence
    if consumers[place].finished.contains(sequence) { return acknowledge(sequence, place) }
    consumers[place].open.insert(sequence)
    let done = Happening.consumer(place, .done(sequence, life: consumers[place].life))
    switch faults.isOver ? 99 : random(0, 99) {
    case ..<6:
      // The subscriber's own back-off grows with the tries, far beyond the simulated time.
      consumers[place].connection?.ask(.nak(sequence, afterMilliseconds: event.attempt > 3 ? random(100, 2_000) : nil))
    case ..<10:
      consumers[place].connection?.ask(.working(sequence))
      schedule(done, afterMilliseconds: random(500, 1_400))
    case ..<13:
      consumers[place].vetoed.insert(sequence)
      consumers[place].connection?.ask(.keep(sequence, ttlMilliseconds: nil))
    case ..<15:
      consumers[place].connection?.ask(.terminate(sequence, why: ""))
    case ..<18:
      // The blob is deleted, whatever the state of the entry.
      consumers[place].open.remove(sequence)
      consumers[place].finished.insert(sequence)
      cacheOracle.acknowledges([sequence], as: name, goneEntry: event.entry)
      consumers[place].connection?.ask(.acknowledge(.only([sequence]), blobIsGone: true))
    case ..<22:
      consumers[place].connection?.hangUp()
      consumers[place].died()
    default: schedule(done, afterMilliseconds: random(1, 150))
    }
  }

  private func acknowledge(_ sequence: UInt64, _ place: Int) {
    let name = consumers[place].subscription.name
    cacheOracle.acknowledges([sequence], as: name, goneEntry: nil)
    let isCumulative = (consumers[place].open.min() ?? .max) > sequence && Bool.random(using: &generator)
    consumers[place].connection?.ask(
      .acknowledge(isCumulative ? .through(sequence) : .only([sequence]), blobIsGone: false))
  }
}
