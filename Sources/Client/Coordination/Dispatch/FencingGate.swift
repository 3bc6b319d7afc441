import Synchronization

/// Keeps the highest fencing token that a worker, or any other resource, has seen, and rejects requests of former
/// leaders. It is kept in memory only. To remember it across restarts, store the token with the data that it protects.
public final class FencingGate: Sendable {
  private let state = Mutex<Int64>(0)

  public init() {}

  public var highest: Int64 { state.withLock { $0 } }

  /// Whether a request with this token is admitted. From then on, lower tokens are rejected.
  public func admits(_ token: Int64) -> Bool {
    state.withLock { highest in
      guard token >= highest else { return false }
      highest = token
      return true
    }
  }
}
