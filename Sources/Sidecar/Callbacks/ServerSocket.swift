import DeliveryCore
import Glibc
import HostSupport
import LeaseholdCallbackCore
import NIOCore
import Primitives
import Wire

/// Looks at a server's socket, without a connection that the server would notice.
struct ServerSocket {
  let path: String

  func look() -> SocketLook {
    var status = stat()
    guard stat(path, &status) == 0 else { return .unusable(problem(errno)) }
    guard status.st_mode & S_IFMT == S_IFSOCK else { return .unusable(problem(ENOTSOCK)) }
    if let code = errorOfKnock() { return .unusable(problem(code)) }
    return .listening(identity: "\(status.st_ino) \(status.st_mtim.tv_sec) \(status.st_mtim.tv_nsec)")
  }

  /// Connects with the wrong type of socket. The kernel refuses that only after it has checked the permissions, and has found
  /// the server. To a datagram socket, gVisor would say that no server listens.
  private func errorOfKnock() -> Int32? {
    guard let address = try? SocketAddress.unixSocket(path: path) else { return ENAMETOOLONG }
    let descriptor = socket(AF_UNIX, Int32(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { return errno }
    defer { close(descriptor) }
    let code = address.withSockAddr { connect(descriptor, $0, socklen_t($1)) == 0 ? ENOTSOCK : errno }
    return code == EPROTOTYPE ? nil : code
  }

  private func problem(_ code: Int32) -> CallbackReport.Problem {
    if code == ENOENT || code == EACCES, let folder = HiddenFolders().folder(above: path) {
      return .init(
        "the service's unit hides \(folder)", remedy: "move the socket to a folder such as /run/my-cache",
        code: .hiddenSocket)
    }
    switch code {
    case ENOENT: return .noSocket
    case ECONNREFUSED: return .noListener
    case EACCES:
      let remedy = FileAccess.remedy(path, .write) ?? "let the user \(geteuid()) write to the socket"
      return .init("it has no permission for that socket", remedy: remedy, code: .noPermission)
    case ENOTSOCK:
      return .init(
        "that file is not a stream socket", remedy: "correct `callback`, or let the server replace the file",
        code: .unusableSocket)
    default:
      return .init(
        "that socket cannot be used (\(describe(code)))", remedy: "check the path in `callback`", code: .unusableSocket)
    }
  }
}
