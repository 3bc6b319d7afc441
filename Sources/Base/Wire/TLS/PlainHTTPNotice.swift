import NIOCore

/// Answers a request in plain HTTP at a port that has TLS. It stands before NIOSSL, and leaves after the first bytes of a
/// handshake.
package final class PlainHTTPNotice: ChannelInboundHandler, RemovableChannelHandler {
  package typealias InboundIn = ByteBuffer
  package typealias OutboundOut = ByteBuffer

  /// The request by which commands learn whether a port has TLS.
  private static let probe = "GET /v1/status HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n"
  private static let hostOfCommands = "\r\nhost: leasehold\r\n"

  private let detail: String
  private var hasAnswered = false

  init(_ detail: String) { self.detail = detail }

  package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard !hasAnswered else { return }
    guard Self.needsAnswer(unwrapInboundIn(data)) else {
      context.fireChannelRead(data)
      context.pipeline.syncOperations.removeHandler(self, promise: nil)
      return
    }
    hasAnswered = true
    var body = HTTPResponse.problem(400, detail).body
    var answer = ByteBuffer(string: "HTTP/1.1 400 Bad Request\r\ncontent-type: application/problem+json\r\n")
    answer.writeString("content-length: \(body.readableBytes)\r\nconnection: close\r\n\r\n")
    answer.writeBuffer(&body)
    context.writeAndFlush(wrapOutboundOut(answer), promise: nil)
    // Closing both directions would discard the answer if a body is still arriving. The handshake's timeout ends the rest.
    context.close(mode: .output, promise: nil)
  }

  /// Leasehold's own commands get no answer: those of all releases take any answer in HTTP for a port without TLS, and they
  /// explain a closed connection themselves.
  private static func needsAnswer(_ bytes: ByteBuffer) -> Bool {
    guard ProtocolSniffer.verdict(bytes, acceptsLines: true) == .http1 else { return false }
    let request = bytes.readableBytesView
    return !request.starts(with: probe.utf8) && request.firstRange(of: hostOfCommands.utf8) == nil
  }
}
