import Glibc
import SystemCalls

/// Why a call of a container engine has no usable answer. The descriptions do not name the engine.
package enum EngineFailure: Error, Hashable, Sendable, CustomStringConvertible {
  case unreachable(code: Int32)
  case unanswered(seconds: Int64)
  case nonsense(String)
  case refused(status: Int, message: String)
  case unsupported(version: String)
  /// The stream of events has ended.
  case ended
  /// The caller has ended the wait.
  case stopped

  package var description: String {
    switch self {
    case .unreachable(let code): "the container engine cannot be reached: \(describe(code))"
    case .unanswered(let seconds): "the container engine has not answered within \(seconds) s"
    case .nonsense(let reason): "the answer is not that of a container engine: \(reason)"
    case .refused(let status, let message): "the container engine answers \(status): \(message)"
    case .unsupported(let version): "the container engine's API \(version) is not supported"
    case .ended: "the container engine has stopped sending its events"
    case .stopped: "the call was interrupted"
    }
  }

  package var remedy: String {
    switch self {
    case .unreachable where isNotPermitted:
      "run Leasehold as a user who may use the socket; for Docker, in the group docker"
    case .refused where isNotPermitted: "let the proxy or the plugin in front of the socket permit Leasehold's calls"
    case .unreachable, .ended:
      "start the container engine, or check the address; podman needs `systemctl start podman.socket`"
    case .nonsense: "check that the address is the socket of Docker or podman"
    case .unsupported:
      """
      Leasehold supports the API versions \(EngineClient.versionsText): upgrade the engine or Leasehold, whichever \
      is older
      """
    case .unanswered, .refused, .stopped: "see the container engine's log"
    }
  }

  package var isNotPermitted: Bool {
    switch self {
    case .unreachable(let code): code == EACCES || code == EPERM
    case .refused(let status, _): status == 401 || status == 403
    default: false
    }
  }

  /// The engine works, and has answered that this one call has failed.
  package var isAnswer: Bool {
    if case .refused = self { true } else { false }
  }

  /// The engine has decided that something is still needed. Any other answer is an error.
  package var isConflict: Bool {
    if case .refused(409, _) = self { true } else { false }
  }

  package var isOfFullDisk: Bool {
    guard case .refused(500, let message) = self else { return false }
    return message.contains("no space left on device") || message.contains("disk is full")
  }

  package var isNotFound: Bool {
    if case .refused(404, _) = self { true } else { false }
  }
}
