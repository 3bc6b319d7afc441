import CommandSupport
import Coordination
import HostSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import Synchronization

/// The wait of `lock` for its turn. It says who holds the lock, and gives up after the timeout.
final class TurnWait: Sendable {
  private enum Stage {
    case reachingStore
    /// `holder` is the last one that was named.
    case queued(StoreRoute, holder: String?)
  }

  private static let unknownHolder = "held by another process"

  private let name: String
  private let timeout: Duration?
  private let stage = Mutex(Stage.reachingStore)
  /// Ends when the candidate first finds itself behind another one.
  private let queuing = AsyncStream<Void>.makeStream()

  /// `timeout` is nil to wait as long as necessary.
  init(for name: String, timeout: Duration?) {
    self.name = name
    self.timeout = timeout
  }

  /// Call this each time that the candidate finds another one before it.
  func noteBehind(on route: StoreRoute) async {
    let holder = await holder(on: route)
    stage.withLock { stage in
      if case .queued(_, let named) = stage, holder == nil || holder == named { return }
      stage = .queued(route, holder: holder)
      guard timeout != .zero else { return }
      Console.complain("leasehold: waiting for the lock \(name), \(holder ?? Self.unknownHolder)".printable)
    }
    queuing.continuation.finish()
  }

  /// Cancels `win` when the time is over, and then throws.
  func limiting<Place: Sendable>(_ win: @escaping @Sendable () async throws -> Place) async throws -> Place {
    guard let timeout else { return try await win() }
    let work = Task { try await win() }
    let timer = Task {
      let reason = try await untilOver(timeout)
      work.cancel()
      return reason
    }
    defer { timer.cancel() }
    do {
      return try await withTaskCancellationHandler(operation: { try await work.value }, onCancel: work.cancel)
    } catch is CancellationError {
      try Task.checkCancellation()
      throw CommandFailure(try await timer.value, code: .lost)
    }
  }

  /// The timeout counts only the wait behind a holder. A store that does not answer gets as long, or its usual time.
  /// - Returns: the reason for giving up.
  private func untilOver(_ timeout: Duration) async throws -> String {
    let patience = max(timeout, SidecarCalls.patience)
    _ = await within(patience) { [stream = queuing.stream] in await stream.contains { _ in true } }
    guard case .queued(let route, let first) = stage.withLock({ $0 }) else {
      return "gave up on the lock \(name), because its store has not answered for \(patience.settingText)"
    }
    guard timeout != .zero else { return "the lock \(name) is \(first ?? Self.unknownHolder)" }
    try await Task.sleep(for: timeout)
    let holder = await holder(on: route) ?? first ?? Self.unknownHolder
    return "the wait timed out after \(timeout.settingText): the lock \(name) is \(holder)"
  }

  /// Nil if the store does not tell, which the wait itself reports, or if the turn has come meanwhile.
  private func holder(on route: StoreRoute) async -> String? {
    switch await within(OutageNotice.silence, { [name] in try? await route.holder(of: name) }) ?? nil {
    case nil, .candidate(_, processName()): return nil
    case .otherKey: return "blocked by a key below \(name)/ that belongs to no lock"
    case .candidate(let key, let value):
      let holder = value.isEmpty ? "the owner of the key \(key)" : value
      let lock = key[..<(key.lastIndex(of: "/") ?? key.endIndex)]
      return lock == name ? "held by \(holder)" : "blocked by the lock \(lock), which is held by \(holder)"
    }
  }
}
