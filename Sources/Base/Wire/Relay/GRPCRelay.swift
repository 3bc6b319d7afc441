import NIOCore

/// The server to which a listener passes all its gRPC calls. They go on as they come, with headers, bytes and trailers;
/// messages of any size pass in pieces, as fast as the slower side takes them.
package struct GRPCRelay: Sendable {
  /// Returns a listener for a call that is worth one.
  package typealias Listen = @Sendable (_ path: String, _ headers: RelayedHeaders) -> (any RelayListener)?

  let target: GRPCDialer.Target
  /// Asked for each connection; nil without TLS.
  let tls: (@Sendable () -> TLSDialSettings)?
  let authority: String
  let dialer: GRPCDialer
  let listen: Listen

  var scheme: String { tls == nil ? "http" : "https" }

  /// - Parameter authority: host and port, as in the HTTP header.
  package init(
    target: GRPCDialer.Target, tls: (@Sendable () -> TLSDialSettings)?, authority: String, dialer: GRPCDialer,
    listen: @escaping Listen
  ) {
    self.target = target
    self.tls = tls
    self.authority = authority
    self.dialer = dialer
    self.listen = listen
  }
}

/// The headers with which a client has begun a call.
package struct RelayedHeaders {
  let block: HeaderBlock

  /// The value of `grpc-encoding`.
  package var encoding: String? { block["grpc-encoding"] }

  /// Binary values are in Base64, as they were sent.
  package var all: [(name: String, value: String)] {
    var all: [(name: String, value: String)] = []
    block.visit { name, value in
      all.append((String(decoding: name, as: UTF8.self), String(decoding: value, as: UTF8.self)))
      return true
    }
    return all
  }
}

/// Reads along with one relayed call, on its event loop. It cannot change or delay anything.
package protocol RelayListener: AnyObject {
  /// Bytes of the request.
  func sent(_ bytes: ByteBuffer)
  /// The answer begins. `encoding` is the value of its `grpc-encoding`.
  func answerBegan(encoding: String?)
  /// Bytes of the answer.
  func received(_ bytes: ByteBuffer)
  /// The call is over; nil if no status has arrived. Called once.
  func ended(_ code: GRPCCode?)
}

extension RelayListener {
  package func sent(_ bytes: ByteBuffer) {}
  package func answerBegan(encoding: String?) {}
  package func received(_ bytes: ByteBuffer) {}
}

/// Limits of relayed streams. The rest are those of `WireLimits` and `GRPCClientLimits`.
enum RelayLimits {
  /// Bytes that wait for the server on one stream. Above the high mark the client gets no more room until they are fewer
  /// than the low one.
  static let highWaterBytes = 512 * 1024
  static let lowWaterBytes = 128 * 1024
  /// The names and values of one answer's headers or trailers.
  static let maxHeaderBytes = 256 * 1024
  /// Servers end connections with more than a PING each five minutes.
  static let keepaliveInterval = TimeAmount.minutes(6)
  static let keepaliveTimeout = TimeAmount.seconds(20)

  /// The connection's window never holds up a stream: one that nobody reads must not stop the others.
  static var ofConnections: GRPCClientLimits {
    var limits = GRPCClientLimits()
    limits.streamWindowBytes = 1 << 20
    limits.connectionWindowBytes = 1 << 30
    limits.givesRoomByStream = true
    limits.keepaliveInterval = keepaliveInterval
    limits.keepaliveTimeout = keepaliveTimeout
    limits.answerPatience = keepaliveInterval
    return limits
  }
}
