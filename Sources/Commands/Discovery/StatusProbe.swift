import Glibc
import HostSupport
import NodeChoice
import SidecarServer
import TextFormats
import Wire

/// What a port or a socket answers to `GET /v1/status` in plain HTTP.
struct StatusProbe {
  private static let patienceSeconds = 2

  private(set) var port = MachineFacts.Port.closed
  private var answer: [UInt8] = []

  init(port number: UInt16) {
    if let connection = Self.connected(to: number) { ask(connection) }
  }

  init(socket path: String) {
    if let connection = try? LocalSocket.connected(to: path) { ask(connection) }
  }

  /// For a socket that has just accepted a connection. `WaitingAPI` answers there until it makes way for the sidecar.
  var isStarting: Bool {
    let hasMadeWay = port == .closed || port == .secure
    return hasMadeWay || answer.firstRange(of: WaitingAPI.reason.utf8) != nil
  }

  /// A random number of the store's journal, which tells two nodes apart. Nil without a status, as at a port that wants a token.
  var epoch: String? { status?["journal"]?["epoch"]?.plainText }

  /// False if the answer does not tell.
  func lacks(cache: String) -> Bool {
    guard case .array(let caches)? = status?["caches"] else { return false }
    return !caches.contains { $0["cache"]?.plainText == cache }
  }

  private var status: JSONValue? {
    guard let headEnd = answer.firstRange(of: "\r\n\r\n".utf8)?.upperBound else { return .none }
    return try? JSONValue.answer(String(decoding: answer[headEnd...], as: UTF8.self))
  }

  private mutating func ask(_ connection: borrowing LocalSocket) {
    do {
      try connection.send(Array(PlainHTTPNotice.probe.utf8))
      answer = try connection.receive(patienceSeconds: Self.patienceSeconds)
      // A server with TLS closes the connection, or sends an alert.
      port = answer.starts(with: "HTTP/".utf8) ? .plain : .secure
    } catch {
      port = error.code == EAGAIN ? .silent : .secure
    }
  }

  /// Whether a program listens on this Unix socket.
  static func accepts(_ path: String) -> Bool { (try? LocalSocket.connected(to: path).descriptor) != nil }

  private static func connected(to port: UInt16) -> LocalSocket? {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    let descriptor = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { return nil }
    let opened = LocalSocket(descriptor: descriptor)
    let isConnected = withUnsafePointer(to: address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
      }
    }
    guard isConnected else { return nil }
    return opened
  }
}
