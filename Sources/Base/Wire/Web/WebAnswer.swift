import NIOCore

/// A server's whole answer to a request of `WebClient`.
package struct WebAnswer: Sendable {
  package var status: Int
  package var headers: [(name: String, value: String)]
  package var body: ByteBuffer

  package init(status: Int, headers: [(name: String, value: String)] = [], body: ByteBuffer = ByteBuffer()) {
    self.status = status
    self.headers = headers
    self.body = body
  }

  /// First value of a header; the name's case does not matter.
  package func header(_ name: String) -> String? { headers.first { sameHeaderName($0.name, name) }?.value }
}

/// Why a request has no answer. Each description is a single line, which does not name the server.
package enum WebFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// No connection could be opened. `errorNumber` is the system's, if it gave one.
  case unreachable(String, errorNumber: Int32?)
  case unanswered(milliseconds: Int64)
  /// The connection ended or broke before the answer was complete.
  case interrupted(String)
  case malformed(String)
  case tooLong(maxBytes: Int)
  /// The task that waited for the answer was cancelled.
  case cancelled

  package var description: String {
    switch self {
    case .unreachable(let reason, _): "cannot connect: \(reason)"
    case .unanswered(let milliseconds): "no answer within \(milliseconds / 1_000) s"
    case .interrupted(let reason): reason
    case .malformed(let reason): "not a valid exchange of HTTP/1.1: \(reason)"
    case .tooLong(let maxBytes): "the answer has more than \(maxBytes) bytes"
    case .cancelled: "cancelled"
    }
  }
}
