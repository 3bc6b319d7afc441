import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdCallbacks
import LeaseholdClientCore
import Logging
import Primitives
import SidecarCore

/// The callback that ships, in a world's sidecars. It runs in one of them at a time, under one name, as an attached sidecar moves
/// between the members. It is for the cache `c`, or for the CI engine of a world that has one.
final class SimulatedCallback: @unchecked Sendable {
  private unowned let world: World
  let duty: CallbackState.Duty
  let server: SimulatedServer
  let oracle: CallbackOracle
  private weak var host: SimulatedSidecar?

  /// Makes the world wait for this callback. Call it before the start.
  init(in world: World) throws {
    self.world = world
    if world.engine == nil {
      let name = "callback-c@anywhere"
      guard let settings = try CallbackSettings("unix:/server.sock") else { preconditionFailure("it names a socket") }
      duty = .evictions(cache: "c", name: name, settings)
      let subscribers = (world.policies[0].subscribers + [name]).joined(separator: "+")
      world.policies[0] = try world.policies[0].overlaid(by: ["subscribers": subscribers])
      world.cacheOracle = CacheOracle(world.policies)
    } else {
      var engine = CallbackNames.Engine(socketPath: "/engine.sock", name: "callback:pipelines@anywhere")
      engine.kinds = [.pipelineCancel, .confirmTimeout, .confirmResolved]
      duty = .engine(engine)
    }
    oracle = CallbackOracle(world, name: duty.name)
    server = SimulatedServer(world, oracle)
  }

  func supervise() {
    guard host?.isStopped != false, let sidecar = world.anySidecar(), let product = sidecar.product else { return }
    host = sidecar
    oracle.noteNewProcess()
    var logger = Logger(label: "callback")
    logger.logLevel = world.trace.isOn ? .info : .critical
    let link = WatchedLink(direct: DirectLink(product), sidecar: sidecar, oracle: oracle)
    let site = CallbackSite(link, on: nil, dataDirectory: "/unused", clock: sidecar.clock) { [server] _ in
      server.socket(at: sidecar)
    }
    sidecar.start { [duty, oracle, logger] in
      while !sidecar.isStopped {
        let callback = Callback(duty, site: site, logger: logger)
        await callback.start()
        // Such an eviction waits for a minute, which is longer than a run. A reload brings it at once.
        while (try? await sidecar.sleep(500)) != nil, !oracle.takeLateVeto() {}
        await callback.stop()
      }
    }
  }
}

/// The direct link, whose questions and events the oracle sees.
private struct WatchedLink: CallbackLink, @unchecked Sendable {
  let direct: DirectLink
  let sidecar: SimulatedSidecar
  let oracle: CallbackOracle

  func follow(_ subscription: Subscription, _ take: @Sendable ([CallbackMessage]) async -> Void) async throws(OpFailure)
  {
    try await direct.follow(subscription) { messages in
      if !sidecar.isStopped { oracle.received(messages) }
      await take(messages)
    }
  }

  func areDue(_ sequences: [UInt64], for name: String) async throws(OpFailure) -> [Bool] {
    guard !sidecar.isStopped else { throw OpFailure(.unavailable, "the process has ended") }
    oracle.asks(sequences)
    let isUnchecked = sidecar.world.mistake == .callsUnchecked
    let answers = isUnchecked ? sequences.map { _ in true } : try await direct.areDue(sequences, for: name)
    if !sidecar.isStopped { oracle.confirms(zip(sequences, answers).filter(\.1).map(\.0)) }
    return answers
  }

  func send(_ ops: [SubscriberOp], disk: ServerFolder.Space?, as name: String) async throws(OpFailure) -> Receipt {
    let receipt = try await direct.send(ops, disk: disk, as: name)
    if receipt.stale.contains(where: { if case .keep = $0 { true } else { false } }) { oracle.hasLateVeto = true }
    return receipt
  }

  func forget(_ name: String) async throws(OpFailure) { try await direct.forget(name) }
  func hasBlobs(in cache: String) async throws(OpFailure) -> Bool { try await direct.hasBlobs(in: cache) }
  func tell(_ stage: ListStage, in cache: String) async throws(OpFailure) { try await direct.tell(stage, in: cache) }

  func adopt(_ adoptions: BlobListing.Adoptions, in cache: String) async throws(OpFailure) {
    try await direct.adopt(adoptions, in: cache)
  }
}
