import NIOCore

/// An HTTP proxy through which a `WebClient` reaches its server.
package struct WebProxy: Hashable, Sendable {
  package var host: String
  package var port: Int
  /// The value of `proxy-authorization`.
  package var authorization: String?

  package init(host: String, port: Int, authorization: String?) {
    (self.host, self.port, self.authorization) = (host, port, authorization)
  }
}

/// Asks a proxy for a tunnel with CONNECT, and reads its answer. The server sends nothing before the client's TLS hello.
final class ProxyTunnel: ChannelInboundHandler, RemovableChannelHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  struct Refusal: Error, CustomStringConvertible {
    var description: String
  }

  private static let maxAnswerBytes = 16_384

  private let request: String
  private let timeout: TimeAmount
  private var opened: EventLoopPromise<Void>?
  private var answer: [UInt8] = []

  /// - Parameter authority: the server's host and port.
  init(to authority: String, by proxy: WebProxy, timeout: TimeAmount) {
    let authorization = proxy.authorization.map { "proxy-authorization: \($0)\r\n" } ?? ""
    request = "CONNECT \(authority) HTTP/1.1\r\nhost: \(authority)\r\n\(authorization)\r\n"
    self.timeout = timeout
  }

  /// Must be called on the event loop of the open channel. The handler has left the pipeline when the future succeeds.
  func open(on channel: any Channel) -> EventLoopFuture<Void> {
    let promise = channel.eventLoop.makePromise(of: Void.self)
    opened = promise
    do { try channel.pipeline.syncOperations.addHandler(self) } catch { opened.take()?.fail(error) }
    channel.writeAndFlush(ByteBuffer(string: request)).whenFailure { promise.fail($0) }
    let timer = channel.eventLoop.scheduleTask(in: timeout) { promise.fail(Refusal(description: "it does not answer")) }
    return promise.futureResult.always { _ in timer.cancel() }
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    answer += unwrapInboundIn(data).readableBytesView
    guard answer.firstRange(of: "\r\n\r\n".utf8) != nil else {
      if answer.count > Self.maxAnswerBytes { opened.take()?.fail(Refusal(description: "its answer is too long")) }
      return
    }
    let words = answer.split(separator: UInt8(ascii: " "), maxSplits: 2)
    let status = words.count > 1 ? Int(String(decoding: words[1].prefix(3), as: UTF8.self)) : nil
    guard let status, (200..<300).contains(status) else {
      opened.take()?.fail(Refusal(description: status.map { "it answers \($0)" } ?? "it does not speak HTTP"))
      return
    }
    context.pipeline.syncOperations.removeHandler(context: context, promise: opened.take())
  }

  func channelInactive(context: ChannelHandlerContext) {
    opened.take()?.fail(Refusal(description: "it has closed the connection"))
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { opened.take()?.fail(error) }
}
