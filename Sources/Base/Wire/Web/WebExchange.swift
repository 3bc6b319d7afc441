import NIOCore
import NIOHTTP1

/// A request as it is sent.
struct WebRequest: Sendable {
  var head: HTTPRequestHead
  var body: ByteBuffer
  /// From the request to the end of its answer.
  var answerTimeout: TimeAmount
  var maxAnswerBytes: Int
  /// If set, it gets the answer with each new part of the body. The exchange then waits for `readOn`.
  var onPart: (@Sendable (WebAnswer) -> Void)?
}

/// How a request on one connection ended.
enum WebOutcome: Sendable {
  case answered(WebAnswer, isReusable: Bool)
  /// `hasBegun`: a part of the answer had arrived.
  case failed(WebFailure, hasBegun: Bool)
}

/// Sends one request at a time over its connection and collects the answer. A connection without a request is closed
/// after `idleTimeout`, or when the server sends anything.
final class WebExchange: ChannelInboundHandler {
  typealias InboundIn = HTTPClientResponsePart
  typealias OutboundOut = HTTPClientRequestPart

  private struct Current {
    var request: WebRequest
    var finish: (WebOutcome) -> Void
    var isSent = false
    var answer: WebAnswer?
    var keepsAlive = false
  }

  private let idleTimeout: TimeAmount
  private var context: ChannelHandlerContext?
  private var timeout: MovingTimeout?
  private var current: Current?
  /// Why the connection has ended without a request: with TLS 1.3, a server refuses a certificate after the handshake.
  private var earlyFailure: WebFailure?

  init(idleTimeout: TimeAmount) { self.idleTimeout = idleTimeout }

  func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    timeout = MovingTimeout(on: context.eventLoop) { self.expire() }
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    fail(.interrupted(Self.closed))
    timeout?.end()
    timeout = nil
    self.context = nil
  }

  /// Calls `finish` exactly once.
  func start(_ request: WebRequest, _ finish: @escaping (WebOutcome) -> Void) {
    guard let context, context.channel.isActive, current == nil else {
      return finish(.failed(earlyFailure ?? .interrupted(Self.closed), hasBegun: false))
    }
    current = Current(request: request, finish: finish)
    timeout?.set(context.eventLoop.now + request.answerTimeout)
    context.write(wrapOutboundOut(.head(request.head)), promise: nil)
    // A head that is not valid has already ended the exchange.
    guard current != nil else { return }
    if request.body.readableBytes > 0 {
      context.write(wrapOutboundOut(.body(.byteBuffer(request.body))), promise: nil)
    }
    let sent = context.eventLoop.makePromise(of: Void.self)
    sent.futureResult.assumeIsolated().whenSuccess { self.current?.isSent = true }
    context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: sent)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard let request = current?.request else { return context.close(promise: nil) }
    switch unwrapInboundIn(data) {
    case .head(let head):
      current?.answer = WebAnswer(
        status: Int(head.status.code), headers: head.headers.map { (name: $0.name, value: $0.value) })
      current?.keepsAlive = head.isKeepAlive
    case .body(var part):
      current?.answer?.body.writeBuffer(&part)
      if let count = current?.answer?.body.readableBytes, count > request.maxAnswerBytes {
        fail(.tooLong(maxBytes: request.maxAnswerBytes))
      }
    case .end: succeed(context)
    }
  }

  func channelReadComplete(context: ChannelHandlerContext) {
    guard let onPart = current?.request.onPart, let answer = current?.answer else { return }
    current?.answer?.body = ByteBuffer()
    timeout?.lift()
    setReading(false)
    onPart(answer)
  }

  /// Asks for the next part, which has the whole `answerTimeout` again.
  func readOn() {
    guard let context, let request = current?.request else { return }
    timeout?.set(context.eventLoop.now + request.answerTimeout)
    setReading(true)
  }

  private func setReading(_ isReading: Bool) {
    do { try context?.channel.syncOptions?.setOption(.autoRead, value: isReading) } catch {
      fail(.interrupted(FailureText.of(error)))
    }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    let isFormat = error is HTTPParserError
    let failure: WebFailure = isFormat ? .malformed("\(error)") : .interrupted(FailureText.of(error))
    if current == nil, earlyFailure == nil { earlyFailure = failure }
    fail(failure, hasBegun: isFormat)
    context.close(promise: nil)
  }

  func channelInactive(context: ChannelHandlerContext) {
    fail(.interrupted(Self.closed))
    context.fireChannelInactive()
  }

  private static let closed = "the server closed the connection before it had answered"

  private func succeed(_ context: ChannelHandlerContext) {
    guard let current = current.take(), let answer = current.answer else { return }
    // A server may answer before it has read the whole request. The rest would then be taken for the next one.
    let isReusable = current.keepsAlive && current.isSent
    if isReusable {
      timeout?.set(context.eventLoop.now + idleTimeout)
    } else {
      context.close(promise: nil)
    }
    current.finish(.answered(answer, isReusable: isReusable))
  }

  /// Ends the current exchange, if there is one, and the connection with it.
  private func fail(_ failure: WebFailure, hasBegun: Bool = false) {
    guard let current = current.take() else { return }
    context?.close(promise: nil)
    current.finish(.failed(failure, hasBegun: hasBegun || current.answer != nil))
  }

  private func expire() {
    guard let current else {
      context?.close(promise: nil)
      return
    }
    fail(.unanswered(milliseconds: current.request.answerTimeout.nanoseconds / 1_000_000))
  }
}
