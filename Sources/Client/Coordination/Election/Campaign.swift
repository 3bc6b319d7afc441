import CoordinationCore
import EtcdClient
import Logging
import Primitives

/// Waits in a queue of keys until the place is won, by carrying out the actions of `Candidate`.
struct Campaign: Sendable {
  let client: EtcdClient
  /// `NAME/`
  let prefix: [UInt8]
  let value: [UInt8]
  let options: TenureOptions
  let logger: Logger
  /// Called each time that the candidate begins to wait for another one.
  var onWait: @Sendable () async -> Void = {}

  /// Time between two attempts to reach a store that does not answer.
  private static let pause = Duration.milliseconds(200)
  /// A waiting candidate looks again after this time even without an event, because a store may lose a deletion that it
  /// has compacted.
  private static let patience = Duration.seconds(15)

  private enum Step: Sendable {
    case answer(Candidate.Answer, storeRevision: Int64)
    case leaseLost(EtcdClient.LeaseLoss)
  }

  /// - Parameter onlyIfFree: returns nil if another candidate is first.
  /// - Throws: `EtcdError` if repeating the request cannot help; `CancellationError`. The candidate's key is then
  ///   removed from the queue. If the store does not answer, the key disappears with its lease.
  func win(onlyIfFree: Bool = false) async throws -> Tenure? {
    try options.check()
    while true {
      let lease = try await grant()
      do {
        if let tenure = try await stand(lease, onlyIfFree: onlyIfFree) { return tenure }
        await give(back: lease)
        if onlyIfFree { return nil }
        logger.info(
          "a candidate lost its place in the queue because its lease ended", metadata: ["lease": "\(lease.id)"])
      } catch {
        await give(back: lease)
        throw Task.isCancelled ? CancellationError() : error
      }
      try await Task.sleep(for: Self.pause.jittered)
    }
  }

  private func give(back lease: KeptLease) async {
    await shielded { _ = try? await lease.revoke(timeout: Tenure.farewell) }
  }

  private func grant() async throws -> KeptLease {
    while true {
      do throws(EtcdError) {
        return try await client.keepNewLease(
          ttl: options.ttl, margin: options.effectiveMargin, renewal: options.effectiveRenewal)
      } catch {
        try error.throwUnlessPassing()
      }
      try await Task.sleep(for: Self.pause.jittered)
    }
  }

  /// Nil if the lease was lost, or if the place is taken and `onlyIfFree` is set.
  private func stand(_ lease: KeptLease, onlyIfFree: Bool) async throws -> Tenure? {
    // etcd's concurrency package formats the lease with Go's %x, without leading zeros.
    let key = prefix + Array(String(UInt64(bitPattern: lease.id.rawValue), radix: 16).utf8)
    var candidate = Candidate(heldUntil: MonotonicTime(lease.deadline))
    var actions: [Candidate.Action] = []
    var storeRevision: Int64 = 0
    candidate.start(at: .now, &actions)
    while let action = actions.first {
      actions.removeFirst()
      switch action {
      case .hold(let token):
        return Tenure(client: client, lease: lease, key: key, fencingToken: token, storeRevision: storeRevision)
      case .end: return nil
      case .ask(let question, let number):
        let step = try await perform(question, key, lease)
        try Task.checkCancellation()
        candidate.renewed(until: MonotonicTime(lease.deadline), at: .now, &actions)
        switch step {
        case .leaseLost(let loss): candidate.leaseLost(isOverdue: loss == .overdue, &actions)
        case .answer(let answer, let revision):
          if onlyIfFree, case .behind = answer { return nil }
          storeRevision = revision
          candidate.answered(answer, number: number, at: .now, &actions)
        }
      }
    }
    return nil
  }

  private func perform(_ question: Candidate.Question, _ key: [UInt8], _ lease: KeptLease) async throws -> Step {
    try await withThrowingTaskGroup(of: Step.self) { group in
      group.addTask { .leaseLost(try await lease.untilLost()) }
      group.addTask {
        do throws(EtcdError) {
          switch question {
          case .enqueue: return try await enqueue(key, lease)
          case .look(let revision): return try await look(key, revision)
          case .await(let other, let revision):
            await onWait()
            return try await untilDeleted(other, from: revision)
          }
        } catch {
          if error.isLeaseNotFound { return .answer(.leaseGone, storeRevision: 0) }
          try error.throwUnlessPassing()
        }
        try await Task.sleep(for: Self.pause.jittered)
        return .answer(.failed, storeRevision: 0)
      }
      defer { group.cancelAll() }
      guard let first = try await group.next() else { preconditionFailure("two tasks are under way") }
      return first
    }
  }

  private func enqueue(_ key: [UInt8], _ lease: KeptLease) async throws(EtcdError) -> Step {
    let answer = try await client.transaction(
      EtcdClient.Transaction(
        if: [.absent(key)], then: [.put(key, value, lease: lease.id)], else: [.get(key)]))
    if answer.succeeded {
      return .answer(.enqueued(revision: answer.header.revision), storeRevision: answer.header.revision)
    }
    guard case .range(let found)? = answer.responses.first, let own = found.keyValues.first else {
      throw .badAnswer("a key is reported as both existing and missing")
    }
    return .answer(.enqueued(revision: own.createRevision), storeRevision: answer.header.revision)
  }

  /// One transaction, so that both answers hold at the same revision: the key is still ours, and which key is before
  /// it.
  private func look(_ key: [UInt8], _ revision: Int64) async throws(EtcdError) -> Step {
    var before = EtcdClient.RangeRequest(.prefix(prefix), limit: 1, keysOnly: true)
    before.sort = .init(by: .createRevision, isDescending: true)
    before.maxCreateRevision = revision - 1
    let answer = try await client.transaction(
      EtcdClient.Transaction(if: [.init(key, .equal, .createRevision(revision))], then: [.range(before)]))
    let storeRevision = answer.header.revision
    guard answer.succeeded else { return .answer(.absent, storeRevision: storeRevision) }
    guard case .range(let found)? = answer.responses.first else { throw .badAnswer("a range without an answer") }
    guard let other = found.keyValues.first else { return .answer(.first, storeRevision: storeRevision) }
    return .answer(.behind(key: other.key, storeRevision: storeRevision), storeRevision: storeRevision)
  }

  private func untilDeleted(_ key: [UInt8], from revision: Int64) async throws(EtcdError) -> Step {
    let watch = client.watch(.key(key), .init(startRevision: revision, skipsPuts: true))
    let alarm = Task {
      try await Task.sleep(for: Self.patience.jittered)
      watch.cancel()
    }
    defer { alarm.cancel() }
    do throws(EtcdError) {
      for try await batch in watch where batch.events.contains(where: \.isDelete) { break }
    } catch {
      guard case .compacted = error else { throw error }
    }
    // The key was deleted, or there was no event for a long time. Look again in both cases.
    return .answer(.predecessorGone, storeRevision: 0)
  }
}

extension EtcdError {
  /// Whether the error may pass with time: there is no connection, no leader, or no answer.
  var isPassing: Bool {
    switch self {
    case .unreachable, .unanswered, .compacted: true
    case .refused, .cancelled, .closed, .badAnswer, .configuration: false
    }
  }

  func throwUnlessPassing() throws {
    if case .cancelled = self { throw CancellationError() }
    if !isPassing { throw self }
  }
}
