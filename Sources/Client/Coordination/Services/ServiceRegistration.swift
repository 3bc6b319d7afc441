import EtcdClient
import Logging
import ServiceLifecycle
import Synchronization

/// Keeps an instance registered as long as it runs, with a key under a lease that is renewed every third of its TTL. A
/// lost registration is restored automatically. It is lost if the store was unavailable for longer than the TTL, or if
/// the key was deleted. A graceful end removes the registration at once. If the process dies, it disappears within the
/// TTL.
///
/// Use it in a `ServiceGroup` or as a child task. `run` ends when the task is cancelled, or at a graceful shutdown.
public final class ServiceRegistration: Service {
  public struct Options: Hashable, Sendable {
    /// The lease's TTL, in whole seconds, at least 1. etcd raises values below its election time-out.
    public var ttl: Duration = .seconds(5)
    /// How long before the lease's end the registration counts as lost here; nil: a fifth of the TTL. Work assigned to
    /// this instance must be stopped within this time.
    public var margin: Duration?
    /// Interval at which the key is written again, as a sign of life in addition to the lease. Nil: never.
    public var beat: Duration?

    public init() {}

    var effectiveMargin: Duration { margin ?? ttl / 5 }
  }

  /// Whether others can find the instance.
  public enum Standing: Hashable, Sendable {
    /// Not registered yet, or no longer.
    case absent
    /// Registered under this lease.
    case registered(EtcdClient.LeaseID)
  }

  public let key: String
  private let client: EtcdClient
  private let options: Options
  private let logger: Logger
  private let wanted: Broadcast<ServiceInstance>
  private let standings = Broadcast(Standing.absent)
  private let lease = Mutex<KeptLease?>(nil)

  /// Time between two attempts to reach a store that does not answer.
  private static let pause = Duration.milliseconds(200)
  /// The same if the store refuses the request.
  private static let longPause = Duration.seconds(2)
  private static let farewell = Duration.seconds(2)

  /// - Parameters:
  ///   - prefix: includes the final slash; the instance's `id` follows it.
  public init(
    _ instance: ServiceInstance, under prefix: String, client: EtcdClient, options: Options = Options(),
    logger: Logger = Logger(label: "service-registration", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    key = prefix + instance.id
    wanted = Broadcast(instance)
    self.client = client
    self.options = options
    self.logger = logger
  }

  /// Registers at `/services/SERVICE/ID`.
  public convenience init(
    _ instance: ServiceInstance, of service: String, client: EtcdClient, options: Options = Options(),
    logger: Logger = Logger(label: "service-registration", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    self.init(
      instance, under: ServiceKeys.prefix(of: service), client: client, options: options, logger: logger)
  }

  /// Whether the registration is valid at this moment. Others do not consider the instance dead before this turns
  /// false.
  public var isRegistered: Bool {
    if case .registered = standings.value { lease.withLock { $0?.isHeld ?? false } } else { false }
  }

  /// Returns when the instance is registered.
  /// - Throws: `CancellationError`, also if `run` has ended.
  public func untilRegistered() async throws {
    guard await standings.first(where: { $0 != .absent }) != nil else { throw CancellationError() }
  }

  /// Returns when the registration is lost, which is `Options.margin` before others may consider the instance dead,
  /// unless its lease was revoked. Stop the work that was assigned to this instance then. Also returns when `run` ends.
  /// Others learn of that at once, so stop the work before ending `run`.
  /// - Throws: `CancellationError`.
  public func untilLost() async throws {
    guard await standings.first(where: { $0 == .absent }) != nil else {
      try Task.checkCancellation()
      return
    }
  }

  /// Changes the address or the metadata. The `id` cannot change.
  public func update(_ change: @Sendable (inout ServiceInstance) -> Void) {
    var instance = wanted.value
    let id = instance.id
    change(&instance)
    instance.id = id
    wanted.publish(instance)
  }

  /// - Throws: `EtcdError` if the first registration is refused, because a wrong name or a missing permission will not
  ///   correct itself.
  public func run() async throws {
    defer { standings.finish() }
    try await cancelWhenGracefulShutdown { try await self.keepRegistered() }
  }

  private func keepRegistered() async throws {
    var hasStood = false
    while !Task.isCancelled {
      do {
        try await registerOnce { hasStood = true }
        guard !Task.isCancelled else { return }
        logger.warning("the registration was lost", metadata: ["key": "\(key)"])
      } catch {
        guard !Task.isCancelled else { return }
        let isPassing = (error as? EtcdError)?.isPassing ?? false
        guard isPassing || hasStood else { throw error }
        logger.warning("cannot register", metadata: ["key": "\(key)", "reason": "\(error)"])
        // A cancelled sleep ends the loop.
        try? await Task.sleep(for: (isPassing ? Self.pause : Self.longPause).jittered)
      }
    }
  }

  /// Runs until the lease is lost or the task is cancelled.
  private func registerOnce(_ stood: () -> Void) async throws {
    let kept = try await client.keepNewLease(ttl: options.ttl, margin: options.effectiveMargin)
    lease.withLock { $0 = kept }
    defer {
      standings.publish(.absent)
      lease.withLock { $0 = nil }
    }
    do {
      let version = wanted.version
      let put = try await put(version.value, kept)
      stood()
      standings.publish(.registered(kept.id))
      logger.debug("registered", metadata: ["key": "\(key)", "lease": "\(kept.id)"])
      try await attend(kept, version.number, from: put.header.revision + 1)
      await end(kept)
    } catch {
      await end(kept)
      if (error as? EtcdError)?.isLeaseNotFound != true { throw error }
    }
  }

  private func put(_ instance: ServiceInstance, _ kept: KeptLease) async throws(EtcdError) -> EtcdClient.PutResponse {
    try await client.put(Array(key.utf8), instance.recordBytes, lease: kept.id)
  }

  /// Also revokes a lease that counts as lost here, so that others do not find an instance that has stopped its work.
  private func end(_ kept: KeptLease) async {
    let hasStood = standings.value != .absent
    standings.publish(.absent)
    // Others learn of the revocation at once, and would reassign work that is only now being stopped here. A cancelled
    // task does not wait, because the work is stopped before the registration is ended.
    if hasStood, kept.loss != .gone { try? await Task.sleep(for: options.effectiveMargin) }
    await shielded { _ = try? await kept.revoke(timeout: Self.farewell) }
  }

  /// Writes the key again whenever necessary. Returns when the lease is lost.
  private func attend(_ kept: KeptLease, _ seen: Int, from revision: Int64) async throws {
    try await withThrowingTaskGroup(of: Bool.self) { group in
      group.addTask {
        _ = try await kept.untilLost()
        return true
      }
      group.addTask { try await self.followWishes(kept, seen) }
      group.addTask { try await self.restoreWhenDeleted(kept, from: revision) }
      if let beat = options.beat { group.addTask { try await self.beat(every: beat, kept) } }
      defer { group.cancelAll() }
      while let isLost = try await group.next() { if isLost { return } }
    }
  }

  private func followWishes(_ kept: KeptLease, _ seen: Int) async throws -> Bool {
    var seen = seen
    while let version = await wanted.next(after: seen) {
      seen = version.number
      try await insist { () async throws(EtcdError) in _ = try await self.put(version.value, kept) }
    }
    return false
  }

  private func beat(every interval: Duration, _ kept: KeptLease) async throws -> Bool {
    while true {
      try await Task.sleep(for: interval)
      try await insist { () async throws(EtcdError) in _ = try await self.put(self.wanted.value, kept) }
    }
  }

  private func restoreWhenDeleted(_ kept: KeptLease, from revision: Int64) async throws -> Bool {
    var next = revision
    while true {
      do {
        for try await batch in client.watch(.key(key), .init(startRevision: next, skipsPuts: true)) {
          next = batch.revision + 1
          guard batch.events.contains(where: \.isDelete), kept.isHeld else { continue }
          try await insist { () async throws(EtcdError) in _ = try await self.put(self.wanted.value, kept) }
        }
      } catch EtcdError.compacted(let oldest) {
        next = max(next, oldest ?? 0)
        let now = try await client.range(.key(key))
        next = now.header.revision + 1
        if now.keyValues.isEmpty {
          try await insist { () async throws(EtcdError) in _ = try await self.put(self.wanted.value, kept) }
        }
      }
      try Task.checkCancellation()
      try await Task.sleep(for: Self.pause)
    }
  }

  /// Repeats requests that may succeed later. If the lease is lost, the caller cancels this.
  private func insist(_ body: () async throws(EtcdError) -> Void) async throws {
    while true {
      do throws(EtcdError) {
        return try await body()
      } catch {
        try error.throwUnlessPassing()
      }
      try await Task.sleep(for: Self.pause.jittered)
    }
  }
}
