/// Errors of coordination. Errors of the store are `EtcdError`.
public enum CoordinationError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The leadership or the lock was lost while it was needed. The work that depends on it has been stopped.
  case lost(TenureLoss)
  /// It was not obtained in time.
  case timedOut
  /// There is no eligible instance.
  case noInstances
  /// There is a later leader, so this one's fencing token is no longer valid.
  case superseded(by: Int64)
  /// Times that contradict each other, or invalid names.
  case configuration(String)

  public var description: String {
    switch self {
    case .lost(let loss): "the lock or leadership was lost: \(loss)"
    case .timedOut: "the wait timed out"
    case .noInstances: "there is no instance to choose"
    case .superseded(let token): "a later leader is at work, with the fencing token \(token)"
    case .configuration(let reason): reason
    }
  }
}
