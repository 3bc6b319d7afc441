import CacheSidecar
import CommandSupport
import FoundationEssentials
import Glibc
import LeaseholdServiceSupport
import LeaseholdSettings
import NIOCore
import NIOHTTP1
import PKI
import SidecarServer
import Synchronization
import TextFormats
import Wire

/// The sidecar's HTTP API, for the operator's commands.
package struct SidecarClient: Sendable {
  package struct Answer: Sendable {
    package var status: Int
    package var body: String
    package var headers: [(name: String, value: String)] = []

    package init(status: Int, body: String, headers: [(name: String, value: String)] = []) {
      self.status = status
      self.body = body
      self.headers = headers
    }

    /// Decodes the body. If that fails, the answer probably comes from another program.
    package func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
      do {
        return try JSONDecoder().decode(type, from: Data(body.utf8))
      } catch {
        throw CommandFailure(
          "the answer is not what a sidecar says here: is --api right? (\(body.prefix(120).trimmed))")
      }
    }
  }

  private static let maxAnswerBytes = 256 * 1024 * 1024
  private static let maxWarnings = 20
  private static let shownWarnings = Mutex<Set<String>>([])

  /// What to do about a refused connection, if the user has not named the address.
  var advice: String?
  var certificate: ClientCertificate?
  private let web: WebClient
  private let isSecure: Bool
  private let headers: [(name: String, value: String)]

  init(
    address: NodeSettings.Sidecar.API, tls: ClientTLSFiles? = nil, token: String? = nil,
    limits: WebClient.Limits = WebClient.Limits()
  ) {
    let server: WebClient.Server =
      switch address {
      case .tcp(let host, let port): .tcp(host: host, port: port)
      case .unix(let path): .unix(path: path)
      }
    var limits = limits
    limits.maxAnswerBytes = Self.maxAnswerBytes
    web = WebClient(server, tls: tls, limits: limits)
    isSecure = tls != nil
    headers = [("host", "leasehold")] + (token.map { [("authorization", "Bearer \($0)")] } ?? [])
  }

  /// Sends one request and waits for the whole answer. Throws `CommandFailure` if there is none.
  package func send(
    _ method: HTTPMethod, _ path: String, body: [UInt8] = [], headers more: [(name: String, value: String)] = []
  ) async throws -> Answer {
    do throws(WebFailure) {
      let answer = try await web.send(method.rawValue, path, headers: headers + more, body: ByteBuffer(bytes: body))
      for header in answer.headers where header.name.lowercased() == HTTPResponse.warningHeader {
        Self.warnOnce(header.value)
      }
      return Answer(status: answer.status, body: String(buffer: answer.body), headers: answer.headers)
    } catch {
      if case .unreachable(let reason, let code) = error { throw refusal(reason, code) }
      throw CommandFailure("the sidecar at \(shown): \(explanation(of: error))", code: .unavailable)
    }
  }

  /// A command may send the same kind of request many times.
  package static func warnOnce(_ warning: String) {
    let isNew = shownWarnings.withLock { $0.count < maxWarnings && $0.insert(warning).inserted }
    if isNew { Console.complain("Warning: \(warning.printable)") }
  }

  private func explanation(of failure: WebFailure) -> String {
    guard case .interrupted(let reason) = failure, case .tcp = web.server else { return failure.description }
    guard isSecure else { return "\(reason); if that port has TLS, give --cacert, --cert and --key" }
    return certificate?.fault(isRefused: reason.contains(FailureText.refusedCertificate)) ?? reason
  }

  /// Like `send`, but throws for a status of 400 or more.
  package func succeed(
    _ method: HTTPMethod, _ path: String, body: [UInt8] = [], headers: [(name: String, value: String)] = []
  ) async throws -> Answer {
    try Self.checked(try await send(method, path, body: body, headers: headers))
  }

  package static func checked(_ answer: Answer) throws -> Answer {
    guard answer.status >= 400 else { return answer }
    let problem = try? JSONDecoder().decode(Problem.self, from: Data(answer.body.utf8))
    let detail = problem?.detail ?? answer.body.prefix(500).trimmed
    switch answer.status {
    case 401: throw CommandFailure("the sidecar requires a bearer token: \(detail)", code: .notPermitted)
    case 403: throw CommandFailure("not permitted: \(detail)", code: .notPermitted)
    case 404: throw CommandFailure(detail, code: .unknown)
    case 410: throw CommandFailure(detail, code: .evicting)
    case 409, 421: throw CommandFailure(detail)
    case 503: throw CommandFailure(detail, code: .unavailable)
    default: throw CommandFailure("the sidecar answers \(answer.status): \(detail)")
    }
  }

  private struct Problem: Decodable {
    var detail: String
  }

  package var server: WebClient.Server { web.server }

  /// The address as `--api` takes it.
  package var shown: String {
    switch web.server {
    case .tcp(let host, let port):
      (isSecure ? "https://" : "") + (host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)")
    case .unix(let path): "unix:\(path)"
    }
  }

  /// The error for a failed connection. If the user may not open the socket, it does not suggest another address.
  private func refusal(_ reason: String, _ code: Int32?) -> CommandFailure {
    var reason = reason
    if case .unix(let path) = web.server, let code {
      if code == EACCES { return CommandFailure(deniedAt: path) }
      reason = FailureText.reason(code)
    }
    if let advice { return CommandFailure("no sidecar answers: \(advice)", code: .unavailable) }
    if let fault = certificate?.fault(isRefused: reason.contains(FailureText.refusedCertificate)) {
      return CommandFailure("cannot connect to the sidecar at \(shown) (\(reason)), and \(fault)", code: .unavailable)
    }
    let status = ContainerImage.isPresent ? "the log of Leasehold's container" : "`systemctl status leasehold-node`"
    let remedy =
      shown == "unix:\(LocalSidecar.socket)"
      ? "see \(status), or name another one with --api"
      : "is a sidecar running with this --sidecar-api, and is --api (LEASEHOLD_API) right?"
    return CommandFailure("no sidecar answers at \(shown) (cannot connect: \(reason)): \(remedy)", code: .unavailable)
  }
}
