import Synchronization

/// A lease that is renewed until it is lost or released. Releasing the last reference to this object releases the
/// lease, which then expires on the server.
public final class KeptLease: Sendable {
  public let id: EtcdClient.LeaseID
  let client: EtcdClient
  let standing: LeaseStanding

  /// How long before its end the lease counts as lost.
  public let margin: Duration

  init(client: EtcdClient, lease: EtcdClient.Lease, margin: Duration, renewal: Duration?) {
    id = lease.id
    self.margin = margin
    self.client = client
    standing = LeaseStanding(deadline: lease.deadline.advanced(by: .zero - margin))
    let (standing, id) = (standing, id)
    client.withCore { core in
      core.leases.keep(id, ttl: lease.ttl, deadline: lease.deadline, margin: margin, renewal: renewal, standing)
    }
  }

  deinit { release() }

  /// The lease lives at least until this time on this machine's clock, even if no further renewal succeeds. It is the
  /// time at which the last confirmed renewal was sent, plus the TTL, minus the margin. Each renewal moves it.
  public var deadline: ContinuousClock.Instant { standing.deadline }

  /// Whether the lease is held at this moment.
  public var isHeld: Bool { standing.loss == nil && ContinuousClock.now < standing.deadline }

  /// Nil while the lease is kept. A loss is final.
  public var loss: EtcdClient.LeaseLoss? { standing.loss }

  /// Waits until the lease is lost, which is at the deadline at the latest.
  /// - Throws: `EtcdError.cancelled` if the waiting task is cancelled; the lease is still kept.
  public func untilLost() async throws(EtcdError) -> EtcdClient.LeaseLoss { try await standing.untilLost() }

  /// Stops renewing. The lease then expires on the server.
  public func release() {
    standing.lose(.released)
    let (id, standing) = (id, standing)
    client.withCore { core in core.leases.drop(id, standing) }
  }

  /// Stops renewing, ends the lease at once and deletes its keys.
  @discardableResult
  public func revoke(timeout: Duration? = nil) async throws(EtcdError) -> Bool {
    release()
    return try await client.revokeLease(id, timeout: timeout)
  }
}

/// The state of a kept lease, shared between threads.
final class LeaseStanding: Sendable {
  private struct State {
    var deadline: ContinuousClock.Instant
    var loss: EtcdClient.LeaseLoss?
    var waiters: [Int: CheckedContinuation<EtcdClient.LeaseLoss?, Never>] = [:]
    var nextWaiter = 0
  }

  private let state: Mutex<State>

  init(deadline: ContinuousClock.Instant) { state = Mutex(State(deadline: deadline)) }

  var deadline: ContinuousClock.Instant { state.withLock { $0.deadline } }
  var loss: EtcdClient.LeaseLoss? { state.withLock { $0.loss } }

  func renewed(until deadline: ContinuousClock.Instant) {
    state.withLock { $0.deadline = max($0.deadline, deadline) }
  }

  /// Records the loss. Only the first one counts.
  func lose(_ loss: EtcdClient.LeaseLoss) {
    let waiters = state.withLock { state -> [CheckedContinuation<EtcdClient.LeaseLoss?, Never>] in
      guard state.loss == nil else { return [] }
      state.loss = loss
      defer { state.waiters = [:] }
      return Array(state.waiters.values)
    }
    for waiter in waiters { waiter.resume(returning: loss) }
  }

  func untilLost() async throws(EtcdError) -> EtcdClient.LeaseLoss {
    let number = state.withLock { state in
      state.nextWaiter += 1
      return state.nextWaiter
    }
    let loss = await withTaskCancellationHandler {
      await withCheckedContinuation { (continuation: CheckedContinuation<EtcdClient.LeaseLoss?, Never>) in
        let known = state.withLock { state -> EtcdClient.LeaseLoss?? in
          if let loss = state.loss { return .some(loss) }
          if Task.isCancelled { return .some(nil) }
          state.waiters[number] = continuation
          return nil
        }
        if let known { continuation.resume(returning: known) }
      }
    } onCancel: {
      state.withLock { $0.waiters.removeValue(forKey: number) }?.resume(returning: nil)
    }
    guard let loss else { throw .cancelled }
    return loss
  }
}
