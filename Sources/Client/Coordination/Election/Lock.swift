import EtcdClient
import Logging

/// A lock shared by processes on any machines. It works like an election without values. Its keys are those of etcd's
/// concurrency package and `etcdctl lock`.
///
/// Waiting callers get the lock in the order of their arrival. It is not reentrant: each `acquire` waits separately. As
/// with every lock that can be lost, the protected resource should check `Tenure.fencingToken`.
public struct Lock: Sendable {
  public let name: String
  public let options: TenureOptions
  private let campaign: Campaign

  /// How long the store may take to say whether the lock is free.
  private static let answerPatience = Duration.seconds(10)

  public init(
    _ name: String, client: EtcdClient, options: TenureOptions = TenureOptions(),
    logger: Logger = Logger(label: "lock", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    self.name = name
    self.options = options
    campaign = Campaign(
      client: client, prefix: Array(name.utf8) + [UInt8(ascii: "/")], value: [], options: options, logger: logger)
  }

  /// Waits for the lock, also while the store is unavailable.
  /// - Parameter timeout: nil to wait as long as necessary; zero to take the lock only if it is free.
  /// - Throws: `CoordinationError.timedOut`; `EtcdError` if repeating the request cannot help; `CancellationError`. The
  ///   caller has then left the queue.
  public func acquire(timeout: Duration? = nil) async throws -> Tenure {
    guard let timeout else { return try await wait() }
    let onlyIfFree = timeout == .zero
    return try await withThrowingTaskGroup(of: Tenure?.self) { group in
      group.addTask { try await campaign.win(onlyIfFree: onlyIfFree) }
      group.addTask {
        try await Task.sleep(for: onlyIfFree ? Self.answerPatience : timeout)
        return nil
      }
      let first = try await group.next() ?? nil
      group.cancelAll()
      if let first { return first }
      // The lock may have been acquired at the same moment.
      if let late = try? await group.next() ?? nil { return late }
      throw CoordinationError.timedOut
    }
  }

  private func wait() async throws -> Tenure {
    guard let tenure = try await campaign.win() else { preconditionFailure("a waiter waits its turn") }
    return tenure
  }

  /// The lock, or nil if another caller has it or waits for it.
  public func tryAcquire() async throws -> Tenure? { try await campaign.win(onlyIfFree: true) }

  /// Waits for the lock, runs `body`, and releases the lock. See `Tenure.whileHeld` for the effect of a loss.
  public func withLock<Result: Sendable>(
    timeout: Duration? = nil, _ body: @escaping @Sendable (Tenure) async throws -> Result
  ) async throws -> Result {
    try await acquire(timeout: timeout).whileHeld(body)
  }
}
