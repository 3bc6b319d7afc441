import Primitives

/// The parts of an access-log request that the sidecar uses.
package struct AccessLogLine: Hashable, Sendable {
  package enum Method: Hashable, Sendable { case get, head, put, post, delete, other }

  package var method: Method
  /// 0 for a request that was never answered.
  package var status: Int
  /// Size of the blob if the line has it: the body of an upload, or the complete answer to a GET.
  package var sizeBytes: Int64?
  /// The path without scheme, host, query and fragment.
  package var path: Bytes
  /// Length of the part before the blob's own path: bazel-remote's instance name.
  package var instanceBytes = 0
  /// `blob` also if the log leaves out the query.
  package var subject = RequestSubject.blob

  package init(method: Method, status: Int, sizeBytes: Int64? = nil, path: Bytes) {
    self.method = method
    self.status = status
    self.sizeBytes = sizeBytes
    self.path = path
  }

  /// The blob's size, from the sizes of the request's body (`received`) and the answer's (`sent`).
  static func size(_ method: Method, _ status: Int, received: Int64?, sent: Int64?) -> Int64? {
    switch method {
    case .put: received
    case .get where status == 200: sent
    default: nil
    }
  }
}

/// The content of an access-log line.
package enum AccessLogReading: Hashable, Sendable {
  case request(AccessLogLine)
  /// A line of the log that is not a request for a file: a folder, a refused connection, a message of the program.
  case remark
}

extension AccessLogReading {
  /// How a line escapes the target of a request.
  package enum Notation {
    /// nginx, Apache and JSON escape with `\`.
    case backslashes
    /// HAProxy escapes with `#`.
    case hashes
  }

  /// Creates a request from its address. Nil if the request succeeded but its address cannot be parsed.
  init?(
    _ method: AccessLogLine.Method, _ status: Int, sizeBytes: Int64?, target range: Range<Int>, in line: Span<UInt8>,
    _ notation: Notation = .backslashes
  ) {
    func read(_ text: Span<UInt8>, _ range: Range<Int>) -> (RequestedFile, RequestSubject) {
      (RequestedFile(text, range), RequestSubject(text, range))
    }
    let (target, subject): (RequestedFile, RequestSubject)
    switch notation {
    case .backslashes where line.hasByte(UInt8(ascii: "\\"), in: range):
      let plain = LogEscapes.withoutBackslashes(line, range)
      (target, subject) = read(plain.span, plain.indices)
    case .hashes where line.hasByte(UInt8(ascii: "#"), in: range):
      let plain = LogEscapes.withoutHashes(line, range)
      (target, subject) = read(plain.span, plain.indices)
    default: (target, subject) = read(line, range)
    }
    switch target {
    case .file(let path):
      var request = AccessLogLine(
        method: method, status: status, sizeBytes: subject == .blob ? sizeBytes : nil, path: path)
      request.subject = subject
      self = .request(request)
    case .notAFile: self = .remark
    case .malformed where (200..<400).contains(status): return nil
    case .malformed: self = .remark
    }
  }
}

extension Span where Element == UInt8 {
  fileprivate func hasByte(_ byte: UInt8, in range: Range<Int>) -> Bool {
    (firstPlace(of: byte, from: range.lowerBound) ?? count) < range.upperBound
  }
}
