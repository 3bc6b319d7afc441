import Primitives
import Synchronization
import Wire

/// Reports refused requests: one line for each refusal, without passwords, tokens, keys or values. The number of lines
/// a second is limited, so that no client can fill the log; the next line says how many were left out.
package final class AuthAudit: Sendable {
  package struct Refusal: Sendable, Equatable {
    /// Path of the gRPC method, such as "/etcdserverpb.KV/Put".
    package var method: String
    /// nil when the call names no user.
    package var user: String?
    /// The message that the client received.
    package var reason: String
    /// Number of earlier refusals that were left out.
    package var untold: Int
  }

  package static let linesPerSecond = 20

  private struct Window {
    var second = Int64.min
    var lines = 0
    var untold = 0
  }

  private let window = Mutex(Window())
  private let tell: @Sendable (Refusal) -> Void

  package init(_ tell: @escaping @Sendable (Refusal) -> Void) { self.tell = tell }

  package func note(_ method: String, user: String?, reason: String, at now: MonotonicTime = .now) {
    let untold: Int? = window.withLock { window in
      let second = now.milliseconds / 1_000
      if second != window.second {
        window.second = second
        window.lines = 0
      }
      guard window.lines < Self.linesPerSecond else {
        window.untold += 1
        return nil
      }
      window.lines += 1
      defer { window.untold = 0 }
      return window.untold
    }
    if let untold { tell(Refusal(method: method, user: user, reason: reason, untold: untold)) }
  }
}

extension ServiceContext {
  /// Reports the status of a finished call if it says that the caller lacks permission.
  func audit(_ method: String, _ caller: Caller, _ status: GRPCStatus) {
    guard let audit = settings.auth.audit else { return }
    var user: String?
    if case .user(let stamp) = caller { user = stamp.user.etcdText }
    switch status {
    case EtcdErrors.permissionDenied, EtcdErrors.invalidAuthToken:
      audit.note(method, user: user, reason: status.message)
    // An identified user gets this status too, when the user name in the request is empty.
    case EtcdErrors.userEmpty where user == nil: audit.note(method, user: nil, reason: status.message)
    default: return
    }
  }
}
