import CommandSupport
import Coordination
import CoordinationCore
import HostSupport
import LeaseholdNodeAccess
import Primitives
import Synchronization

/// Carries out the actions of a `Candidate` through a sidecar's API, as `Campaign` and `Tenure` do through etcd's. This
/// process renews the lease and keeps the deadline, so a sidecar that is frozen or cut off cannot prolong either.
final class SidecarTenure: HeldPlace {
  private enum Job { case renewing, timing, asking }

  private struct State {
    var candidate: Candidate
    /// When the last renewal that has succeeded was sent.
    var renewedAt: ContinuousClock.Instant
    var tasks: [Job: Task<Void, any Error>] = [:]
  }

  /// How long to wait for the store when the place is released. After that, the place ends with the lease.
  private static let farewell = Duration.seconds(2)
  private static let lateFarewell = Duration.milliseconds(500)
  /// A renewal is sent again so often before the deadline, whether or not the earlier attempts have ended.
  private static let renewalAttempts = 8
  private static let shortestRenewalPause = Duration.milliseconds(100)
  private static let longestRenewalPause = Duration.seconds(1)

  private let lock: SidecarLock
  private let place: SidecarLock.Place
  private let options: TenureOptions
  private let state: Mutex<State>
  /// Has one reader at a time: first `stand`, and then `untilLost`.
  private let actions = AsyncStream<Candidate.Action>.makeStream()

  /// A candidate that loses its lease while it waits starts again at the end of the queue.
  static func win(
    _ lock: SidecarLock, value: String, _ options: TenureOptions, onWait: @escaping @Sendable () async -> Void
  ) async throws -> SidecarTenure {
    while true {
      let (place, sentAt) = try await lock.enqueue(value: value, ttl: options.ttl)
      let tenure = SidecarTenure(lock, place, options, sentAt: sentAt)
      if await tenure.stand(onWait) { return tenure }
      await tenure.release()
      try await Task.sleep(for: SidecarCalls.retryPause.jittered)
    }
  }

  private init(
    _ lock: SidecarLock, _ place: SidecarLock.Place, _ options: TenureOptions, sentAt: ContinuousClock.Instant
  ) {
    self.lock = lock
    self.place = place
    self.options = options
    let heldUntil = MonotonicTime(sentAt + options.ttl - options.effectiveMargin)
    state = Mutex(State(candidate: Candidate(heldUntil: heldUntil), renewedAt: sentAt))
  }

  var key: [UInt8] { Array("\(lock.name)/\(place.candidate)".utf8) }
  var fencingToken: Int64 { place.token }
  var deadline: ContinuousClock.Instant { state.withLock { $0.candidate.heldUntil.instant } }
  var leaseDeadline: ContinuousClock.Instant { deadline + options.effectiveMargin }

  var loss: TenureLoss? {
    step { candidate, now, output in candidate.tick(at: now, &output) }
    switch state.withLock({ $0.candidate.end }) {
    case nil: return nil
    case .leaseGone: return .leaseGone
    case .overdue: return .overdue
    case .keyGone: return .keyGone
    case .left: return .released
    }
  }

  func untilLost() async throws -> TenureLoss {
    for await case .end in actions.stream { break }
    guard let loss else { throw CancellationError() }
    return loss
  }

  func release() async {
    let patience = loss == nil ? Self.farewell : Self.lateFarewell
    step { candidate, _, output in candidate.leave(&output) }
    for task in state.withLock({ $0.tasks.values }) { task.cancel() }
    // The caller's task may be cancelled. If the call fails, the key ends with its lease.
    await Task { _ = await within(patience) { try? await self.lock.leave(self.place, until: .now + patience) } }.value
  }

  // MARK: The queue

  /// Returns false if the lease was lost, or the task was cancelled.
  private func stand(_ onWait: @escaping @Sendable () async -> Void) async -> Bool {
    start(.renewing) { try await self.keepLease() }
    start(.timing) { try await self.keepDeadline() }
    step { candidate, now, output in candidate.start(at: now, &output) }
    for await action in actions.stream {
      switch action {
      case .end: return false
      case .hold:
        start(.asking) { try await self.watchKey() }
        return true
      case .ask(let question, let number):
        start(.asking) {
          if case .await = question { await onWait() }
          let answer = try await self.answer(to: question)
          self.step { candidate, now, output in candidate.answered(answer, number: number, at: now, &output) }
        }
      }
    }
    return false
  }

  /// A candidate waits for the holder, not for its predecessor, because the API shows only the holder.
  private func answer(to question: Candidate.Question) async throws -> Candidate.Answer {
    switch question {
    case .enqueue: return .enqueued(revision: place.token)
    case .look:
      let holder = try await lock.holder()
      if holder.token == place.token { return .first }
      let isAhead = holder.token != 0 && holder.token < place.token
      return isAhead ? .behind(key: [], storeRevision: holder.revision) : .absent
    case .await(_, let nextRevision):
      _ = try await lock.holder(after: nextRevision - 1)
      return .predecessorGone
    }
  }

  private func watchKey() async throws {
    var holder = try await lock.holder()
    while holder.token == place.token { holder = try await lock.holder(after: holder.revision) }
    step { candidate, _, output in candidate.keyDeleted(&output) }
  }

  // MARK: The lease

  private func keepLease() async throws {
    let spareTime = options.ttl - options.effectiveMargin - options.effectiveRenewal
    let pause = min(spareTime / Self.renewalAttempts, Self.longestRenewalPause, options.effectiveRenewal)
    while true {
      try await Task.sleep(until: state.withLock { $0.renewedAt } + options.effectiveRenewal)
      // A sidecar that restarts refuses at once, and is asked again sooner than one that is silent.
      let earliestRepetition = ContinuousClock.now + min(pause, Self.shortestRenewalPause)
      let attempt = Task { await renew() }
      _ = await within(pause) { await attempt.value }
      try await Task.sleep(until: earliestRepetition)
    }
  }

  private func renew() async {
    let sentAt = ContinuousClock.now
    // After a failure, another attempt follows, or the deadline.
    guard let exists = try? await lock.renew(place) else { return }
    guard exists else { return step { candidate, _, output in candidate.leaseLost(isOverdue: false, &output) } }
    state.withLock { $0.renewedAt = max($0.renewedAt, sentAt) }
    let heldUntil = MonotonicTime(sentAt + options.ttl - options.effectiveMargin)
    step { candidate, now, output in candidate.renewed(until: heldUntil, at: now, &output) }
  }

  private func keepDeadline() async throws {
    while loss == nil { try await Task.sleep(until: deadline) }
  }

  // MARK: Helpers

  private func step(_ event: (inout Candidate, MonotonicTime, inout [Candidate.Action]) -> Void) {
    state.withLock { state in
      var output: [Candidate.Action] = []
      event(&state.candidate, MonotonicTime(.now), &output)
      for action in output { actions.continuation.yield(action) }
    }
  }

  /// Runs `work` until the release. A refusal ends the candidacy, and the next `enqueue` reports it.
  private func start(_ job: Job, _ work: @escaping @Sendable () async throws -> Void) {
    let task = Task {
      do { try await work() } catch let failure as CommandFailure {
        Console.complain("leasehold: the lock \(lock.name) cannot be followed: \(failure)".printable)
        step { candidate, _, output in candidate.leaseLost(isOverdue: true, &output) }
      }
    }
    state.withLock { $0.tasks[job] = task }
  }
}
