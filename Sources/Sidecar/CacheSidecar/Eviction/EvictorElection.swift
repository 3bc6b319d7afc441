import HostSupport
import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Elects the evictor among the sidecars under one prefix. Each candidate has a session and a key that is bound to it.
/// The oldest key wins (`Candidacy`).
final class EvictorElection: Sendable {
  private let context: SidecarContext
  private let key: Bytes
  private let logger: Logger

  private static let retryMilliseconds: Int64 = 250
  /// The time that a stopping process waits for the end of its session, so that its successor need not wait for the
  /// time-out.
  private static let farewellMilliseconds: Int64 = 1_000

  private struct SessionEnded: Error, CustomStringConvertible {
    var reason: String
    var description: String { reason }
  }

  init(context: SidecarContext, name: String, logger: Logger) {
    self.context = context
    key = context.layout.candidate(name)
    self.logger = logger
  }

  /// Runs until cancelled. Runs one `serve` at a time, with true while this sidecar is the evictor and false otherwise,
  /// and cancels it when that changes.
  func run(_ serve: @escaping @Sendable (_ isEvictor: Bool) async -> Void) async {
    let (roles, publish) = AsyncStream.makeStream(of: Bool.self, bufferingPolicy: .bufferingNewest(1))
    await withTaskGroup { group in
      group.addTask {
        await self.stand { publish.yield($0) }
        publish.finish()
      }
      group.addTask { await Self.follow(roles, serve) }
      await group.waitForAll()
    }
  }

  private static func follow(
    _ roles: AsyncStream<Bool>, _ serve: @escaping @Sendable (_ isEvictor: Bool) async -> Void
  ) async {
    var current: (role: Bool, task: Task<Void, Never>)?
    for await role in roles where role != current?.role {
      current?.task.cancel()
      await current?.task.value
      current = (role, Task { await serve(role) })
    }
    current?.task.cancel()
    await current?.task.value
  }

  // MARK: Candidacy

  private func stand(_ publish: @escaping @Sendable (Bool) -> Void) async {
    let failures = FailureLog(logger, level: .info)
    while !Task.isCancelled {
      do {
        try await standOnce(publish)
      } catch {
        guard !(error is CancellationError), !Task.isCancelled else { return }
        failures.note("evictor: not elected; trying again", metadata: ["reason": "\(error)"])
      }
      publish(false)
      // If the task is cancelled here, the loop ends.
      try? await context.clock.pause(Self.retryMilliseconds)
    }
  }

  /// Returns when the session ends. A sidecar that is alone needs none.
  private func standOnce(_ publish: @escaping @Sendable (Bool) -> Void) async throws {
    while context.clock.isAlone {
      publish(true)
      try await context.clock.pauseUntilTick()
    }
    let session = SessionWatch(
      ttlMilliseconds: SessionWatch.officeTTLMilliseconds, grantedAt: context.clock.monotonicMilliseconds())
    let lease = try await context.store.openSession(ttlMilliseconds: session.ttlMilliseconds)
    let result: Result<Void, any Error>
    do {
      _ = try await context.store.commit([Transition(operations: [.put(PutRequest(key, Bytes(), lease: lease))])])
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask { try await self.keep(lease, session) }
        group.addTask { try await self.followCandidates(publish) }
        defer { group.cancelAll() }
        try await group.next()
      }
      result = .success(())
    } catch {
      result = .failure(error)
    }
    await end(lease)
    try result.get()
  }

  private func keep(_ lease: LeaseID, _ granted: SessionWatch) async throws {
    var session = granted
    while !context.clock.isAlone {
      try await context.clock.sleep(session.intervalMilliseconds)
      let issuedAt = context.clock.monotonicMilliseconds()
      do {
        guard try await context.store.keepSession(lease) else { throw SessionEnded(reason: "its session has expired") }
        session.renewed(issuedAt: issuedAt)
      } catch let error as SidecarStoreError {
        guard !session.isOverdue(at: context.clock.monotonicMilliseconds()) else { throw error }
      }
    }
  }

  private func followCandidates(_ publish: @Sendable (Bool) -> Void) async throws {
    var revision = try await look(publish)
    for try await batch in context.store.watch(
      prefix: context.layout.allCandidates, from: revision + 1, telling: .changes)
    where batch.events.contains(where: { $0.record.modRevision > revision }) {
      revision = try await look(publish)
    }
    throw SidecarStoreError.unavailable("the watch on candidates has ended")
  }

  /// Returns the revision that it has read.
  private func look(_ publish: @Sendable (Bool) -> Void) async throws -> Int64 {
    let found = try await context.store.range(RangeQuery(.prefix(context.layout.allCandidates)))
    guard found.records.contains(where: { $0.key == key }) else { throw SessionEnded(reason: "its key is gone") }
    publish(Candidacy.holder(of: found.records) == key)
    return found.revision
  }

  /// Ends the session, even if this task is cancelled. If that fails, the session ends by its time-out.
  private func end(_ lease: LeaseID) async {
    let (ends, ended) = AsyncStream.makeStream(of: Void.self)
    let ending = Task { [context, logger] in
      do { try await context.store.endSession(lease) } catch {
        logger.debug("the evictor's session was not revoked; it expires by itself", metadata: ["error": "\(error)"])
      }
      ended.finish()
    }
    await Task {
      let patience = Task {
        try? await context.clock.pause(Self.farewellMilliseconds)
        ended.finish()
      }
      for await _ in ends {}
      patience.cancel()
    }.value
    ending.cancel()
  }
}
