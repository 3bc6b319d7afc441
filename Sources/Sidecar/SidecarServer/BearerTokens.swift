import HostSupport
import Primitives
import Synchronization
import Wire

/// The tokens that give access to the sidecar's API over TCP. They come from a file that has one token at the beginning
/// of each line. The rest of the line is a note, and `#` begins a comment. The file is read again when it has changed.
///
/// Tokens are compared in constant time, and never appear in an error, a log or a description.
package final class BearerTokens: Sendable, CustomStringConvertible {
  package struct Failure: Error, Hashable, CustomStringConvertible {
    package var description: String
  }

  package let path: String
  private let tokens: Mutex<[[UInt8]]>

  package init(path: String) throws(Failure) {
    self.path = path
    tokens = Mutex(try Self.load(path))
  }

  /// Reads the file again. If it cannot be used, throws and keeps the old tokens.
  package func reload() throws(Failure) {
    let fresh = try Self.load(path)
    tokens.withLock { $0 = fresh }
  }

  package var description: String { "bearer tokens of \(path)" }

  /// - Parameter authorization: the value of the request's header.
  package func admit(authorization: String?) -> Bool {
    guard let authorization else { return false }
    let bytes = Array(authorization.utf8)
    let scheme = Array("bearer ".utf8)
    guard bytes.count > scheme.count, zip(bytes, scheme).allSatisfy({ $0 | 0x20 == $1 | 0x20 }) else { return false }
    let shown = Array(bytes[scheme.count...].drop { $0 == UInt8(ascii: " ") })
    return tokens.withLock { tokens in
      // Compare all tokens without an early exit, so that the time does not tell which one matches.
      var isKnown = false
      for token in tokens where Self.isSame(token, shown) { isKnown = true }
      return isKnown
    }
  }

  /// Takes a time that depends on the length of `shown`, not on the place of the first difference.
  private static func isSame(_ token: [UInt8], _ shown: [UInt8]) -> Bool {
    var difference = UInt(bitPattern: token.count ^ shown.count)
    for (place, byte) in shown.enumerated() { difference |= UInt(byte ^ token[place % token.count]) }
    return difference == 0
  }

  private static func load(_ path: String) throws(Failure) -> [[UInt8]] { try parse(bytes(path), path) }

  private static func bytes(_ path: String) throws(Failure) -> [UInt8] {
    switch WholeFile.read(path, maxBytes: Limits.maxTokenFileBytes) {
    case .success(let bytes): return bytes
    case .failure(let failure): throw Failure(description: "cannot read the token file \(path): \(failure.reason)")
    }
  }

  static func parse(_ bytes: [UInt8], _ path: String) throws(Failure) -> [[UInt8]] {
    var tokens: [[UInt8]] = []
    for (number, token) in try words(bytes, path) {
      guard token.count >= Limits.minBearerTokenBytes, token.allSatisfy({ (0x21...0x7e).contains($0) }) else {
        throw Failure(
          description: "the token file \(path), line \(number): a token has at least "
            + "\(Limits.minBearerTokenBytes) printable characters (openssl rand -hex 32 makes one)")
      }
      tokens.append(Array(token))
    }
    guard !tokens.isEmpty else { throw Failure(description: "the token file \(path) holds no token") }
    return tokens
  }

  /// Returns the token that a client sends: the first one in the file.
  package static func first(in path: String) throws(Failure) -> String {
    guard let (_, token) = try words(bytes(path), path).first else {
      throw Failure(description: "the token file \(path) holds no token")
    }
    return String(decoding: token, as: UTF8.self)
  }

  /// Returns the first word of each line that is neither empty nor a comment.
  private static func words(
    _ bytes: [UInt8], _ path: String
  ) throws(Failure) -> [(line: Int, token: ArraySlice<UInt8>)] {
    let content: [UInt8]
    do throws(UTF8Text.Failure) { content = Array(try UTF8Text.read(bytes).utf8) } catch {
      throw Failure(description: "the token file \(path), \(error)")
    }
    let isSpace = { (byte: UInt8) in byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") || byte == 13 }
    let lines = content.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    return lines.enumerated().compactMap { number, line in
      guard let token = line.split(whereSeparator: isSpace).first, token.first != UInt8(ascii: "#") else { return nil }
      return (number + 1, token)
    }
  }
}

/// Controls the access to the API of one listener.
package struct APIGate: Sendable {
  private let tokens: BearerTokens?

  /// If `tokens` is nil, everyone who reaches the listener has access. The listener itself is then protected by a
  /// socket's file mode, by TLS with client certificates, or by the loopback interface.
  package init(tokens: BearerTokens?) { self.tokens = tokens }

  /// Returns the same routes behind the gate. A client certificate that TLS has verified is as good as a token.
  /// `/health` is open, because health probes have no secrets.
  package func guarding(_ router: HTTPRouter) -> HTTPRouter {
    guard let tokens else { return router }
    return router.wrapped { request, responder, handler in
      let isAdmitted =
        request.path == "/health" || request.peerCommonName != nil
        || tokens.admit(authorization: request.header("authorization"))
      if isAdmitted { return handler(request, responder) }
      var refusal = HTTPResponse.problem(
        401, "send a token of the sidecar's token file: Authorization: Bearer …", field: "authorization")
      refusal.headers.append(("www-authenticate", "Bearer"))
      responder.respond(refusal)
    }
  }
}
