import HostSupport
import LeaseholdServiceSupport
import LogStorage
import NIOCore
import NodeChoice
import SidecarServer
import TextFormats
import Wire

/// What a port or a socket answers to `GET /v1/status` in plain HTTP.
package struct StatusProbe {
  private typealias Outcome = (port: MachineFacts.Port, answer: String)

  private static let patienceSeconds: Int64 = 2
  /// A port with TLS does not answer a request with exactly these headers (`PlainHTTPNotice`).
  private static let headers = [(name: "host", value: "localhost"), (name: "connection", value: "close")]
  /// The caller blocks its own thread, which may be the only one of Swift's pool.
  private static let thread = CommandThread()

  package let port: MachineFacts.Port
  private let answer: String

  package init(port number: UInt16) { self.init(.tcp(host: "127.0.0.1", port: Int(number))) }

  init(socket path: String) { self.init(.unix(path: path)) }

  private init(_ server: WebClient.Server) {
    let outcome = Monitor<Outcome?>(nil)
    Task(executorPreference: Self.thread) {
      let result = await Self.ask(server)
      outcome.change {
        $0 = result
        return true
      }
    }
    (port, answer) = outcome.wait { $0 }
  }

  /// For a socket that has just accepted a connection. `WaitingAPI` answers there until it makes way for the sidecar.
  var isStarting: Bool {
    let hasMadeWay = port == .closed || port == .secure
    return hasMadeWay || answer.contains(WaitingAPI.reason)
  }

  /// A random number of the store's journal, which tells two nodes apart. Nil without a status, as at a port that wants a token.
  var epoch: String? { status?["journal"]?["epoch"]?.plainText }

  /// False if the answer does not tell.
  func lacks(cache: String) -> Bool {
    guard case .array(let caches)? = status?["caches"] else { return false }
    return !caches.contains { $0["cache"]?.plainText == cache }
  }

  private var status: JSONValue? { try? JSONValue.answer(answer) }

  private static func ask(_ server: WebClient.Server) async -> Outcome {
    var limits = WebClient.Limits()
    limits.answerTimeout = .seconds(patienceSeconds)
    do throws(WebFailure) {
      let answer = try await WebClient(server, limits: limits).send("GET", "/v1/status", headers: headers)
      return (.plain, String(buffer: answer.body))
    } catch {
      switch error {
      case .unreachable: return (.closed, "")
      case .unanswered, .cancelled: return (.silent, "")
      case .tooLong: return (.plain, "")
      // A server with TLS closes the connection, or sends an alert.
      case .interrupted, .malformed: return (.secure, "")
      }
    }
  }

  /// Whether a program listens on this Unix socket.
  static func accepts(_ path: String) -> Bool { (try? LocalSocket.connected(to: path).descriptor) != nil }
}
