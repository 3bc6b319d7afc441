import EtcdClient
import Synchronization

/// A place that has been won: the leadership of an election, or a lock. It lasts until it is lost, released, or
/// deallocated (it then ends with its lease).
///
/// `fencingToken` increases with every holder. Send it with every request that requires the place, and have the
/// resource reject tokens below the highest that it has seen. No lease can stop a request that is already on its way,
/// or a process that is suspended between checking `isHeld` and acting.
public final class Tenure: Sendable {
  /// The key under the election's or lock's name.
  public let key: [UInt8]
  /// The key's creation revision, which is higher than that of every earlier holder.
  public let fencingToken: Int64
  let lease: KeptLease
  private let client: EtcdClient
  private let end: Broadcast<TenureLoss?>
  private let watchdog: Task<Void, Never>

  /// Time between two checks that the key still exists, in addition to the watch, because a store may lose a deletion
  /// that it has compacted.
  private static let inspection = Duration.seconds(10)
  /// How long to wait for the store when the place is released. After that, the place ends with the lease.
  static let farewell = Duration.seconds(2)
  /// The same for a place that is already lost.
  private static let lateFarewell = Duration.milliseconds(500)

  init(client: EtcdClient, lease: KeptLease, key: [UInt8], fencingToken: Int64, storeRevision: Int64) {
    self.client = client
    self.lease = lease
    self.key = key
    self.fencingToken = fencingToken
    let end = Broadcast<TenureLoss?>(nil)
    self.end = end
    watchdog = Task {
      let loss = await withTaskGroup(of: TenureLoss?.self) { group -> TenureLoss? in
        group.addTask { await Self.untilLeaseLost(lease) }
        group.addTask { await Self.untilDeleted(client, key, fencingToken, from: storeRevision + 1) }
        group.addTask { await Self.untilMissed(client, key, fencingToken) }
        let first = await group.next() ?? nil
        group.cancelAll()
        return first
      }
      if let loss { end.publish(end.value ?? loss) }
      lease.release()
    }
  }

  deinit {
    watchdog.cancel()
    lease.release()
  }

  /// The place is certainly held until this moment on this machine's clock, which includes time asleep. The margin is
  /// already subtracted. Renewals extend it.
  public var deadline: ContinuousClock.Instant { lease.deadline }
  /// The store gives the place to nobody else before this moment, unless the key is deleted: `deadline` plus the
  /// margin.
  public var leaseDeadline: ContinuousClock.Instant { lease.deadline.advanced(by: lease.margin) }

  /// Whether the place is held at this moment. Check it right before each action; it makes no request.
  public var isHeld: Bool { end.value == nil && lease.isHeld }

  /// Nil while the place is held. A loss is final.
  public var loss: TenureLoss? {
    if let loss = end.value { return loss }
    return lease.isHeld ? nil : (lease.loss.map { TenureLoss($0) } ?? .overdue)
  }

  /// Returns when the place is lost, at the latest at `deadline`.
  /// - Throws: `CancellationError` if the waiting task is cancelled. The place is kept.
  public func untilLost() async throws -> TenureLoss {
    guard let loss = await end.first(where: { $0 != nil }) else { throw CancellationError() }
    return loss!
  }

  /// Changes the key's value, which observers see.
  /// - Throws: `CoordinationError.lost` if the place is no longer held; `EtcdError` if the result is unknown.
  public func proclaim(_ value: [UInt8]) async throws {
    if let loss { throw CoordinationError.lost(loss) }
    let answer = try await client.transaction(
      EtcdClient.Transaction(
        if: [.init(key, .equal, .createRevision(fencingToken))], then: [.put(key, value, lease: lease.id)]))
    guard answer.succeeded else { throw CoordinationError.lost(.keyGone) }
  }

  public func proclaim(_ value: String) async throws { try await proclaim(Array(value.utf8)) }

  /// Releases the place, so that the next candidate gets it at once. Stop the work that depends on it first. Ignores
  /// cancellation. If the store does not answer within two seconds, the place ends with its lease.
  public func release() async {
    let wasLost = loss != nil
    if end.value == nil { end.publish(.released) }
    watchdog.cancel()
    let (lease, client) = (lease, client)
    await shielded {
      if wasLost {
        // Removes the key early so that it does not delay others. If this fails, it disappears with the lease.
        _ = try? await lease.revoke(timeout: Self.lateFarewell)
        return
      }
      do {
        try await lease.revoke(timeout: Self.farewell)
      } catch {
        // The first attempt may have reached a member that is shutting down. If this one fails, too, the place ends
        // with the lease.
        _ = try? await client.revokeLease(lease.id, timeout: Self.farewell)
      }
    }
  }

  /// Runs `body` while the place is held, then releases it. If the place is lost, `body` is cancelled and must end
  /// within the margin.
  /// - Throws: errors of `body`; `CoordinationError.lost` after `body` has ended if the place was lost meanwhile,
  ///   whatever the result of `body`.
  public func whileHeld<Result: Sendable>(
    _ body: @escaping @Sendable (Tenure) async throws -> Result
  ) async throws -> Result {
    let (outcome, loss) = await withTaskGroup(of: HoldingEvent<Result>.self) { group in
      group.addTask {
        do { return .finished(.success(try await body(self))) } catch { return .finished(.failure(error)) }
      }
      group.addTask { .lost(try? await self.untilLost()) }
      var loss: TenureLoss?
      while let event = await group.next() {
        switch event {
        case .lost(let reason):
          loss = reason
          group.cancelAll()
        case .finished(let result):
          group.cancelAll()
          return (result, loss)
        }
      }
      preconditionFailure("the body has ended")
    }
    let lost = loss ?? self.loss
    await release()
    if let lost { throw CoordinationError.lost(lost) }
    return try outcome.get()
  }

  // MARK: The watchdog

  private static func untilLeaseLost(_ lease: KeptLease) async -> TenureLoss? {
    guard let loss = try? await lease.untilLost() else { return nil }
    return TenureLoss(loss)
  }

  /// Returns when the key is deleted; nil if cancelled.
  private static func untilDeleted(
    _ client: EtcdClient, _ key: [UInt8], _ token: Int64, from revision: Int64
  ) async -> TenureLoss? {
    var next = revision
    while !Task.isCancelled {
      do {
        for try await batch in client.watch(.key(key), .init(startRevision: next, skipsPuts: true)) {
          if batch.events.contains(where: \.isDelete) { return .keyGone }
          next = max(next, batch.revision + 1)
        }
      } catch EtcdError.compacted {
        guard let (isThere, revision) = await look(client, key, token) else { continue }
        if !isThere { return .keyGone }
        next = revision + 1
      } catch {
        try? await Task.sleep(for: .milliseconds(500).jittered)
      }
    }
    return nil
  }

  private static func untilMissed(_ client: EtcdClient, _ key: [UInt8], _ token: Int64) async -> TenureLoss? {
    while (try? await Task.sleep(for: inspection.jittered)) != nil {
      if let (isThere, _) = await look(client, key, token), !isThere { return .keyGone }
    }
    return nil
  }

  /// Nil if the store does not answer.
  private static func look(
    _ client: EtcdClient, _ key: [UInt8], _ token: Int64
  ) async -> (isThere: Bool, revision: Int64)? {
    guard let answer = try? await client.range(.key(key)) else { return nil }
    return (answer.keyValues.first?.createRevision == token, answer.header.revision)
  }
}

/// The events that `whileHeld` waits for.
private enum HoldingEvent<Result: Sendable>: Sendable {
  case finished(Swift.Result<Result, any Error>)
  case lost(TenureLoss?)
}

extension TenureLoss {
  init(_ loss: EtcdClient.LeaseLoss) {
    self =
      switch loss {
      case .gone: .leaseGone
      case .overdue: .overdue
      case .released: .released
      case .failed(let error): .failed("\(error)")
      }
  }
}
