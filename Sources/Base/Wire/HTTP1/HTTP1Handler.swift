import NIOCore
import NIOHTTP1

/// Handles the requests of one HTTP/1.1 connection, one at a time. Requests that arrive while another is being answered
/// are queued, and reading pauses soon. Collects bodies, enforces limits and timeouts, asks the router, and writes the
/// exchange's answer.
final class HTTP1Handler: ChannelDuplexHandler, RemovableChannelHandler {
  typealias InboundIn = HTTPServerRequestPart
  typealias OutboundIn = Never
  typealias OutboundOut = IOData

  private enum State {
    case waitingForHead
    case receiving(HTTP1Exchange)
    /// The request is being handled, or its answer is streaming.
    case answering(HTTP1Exchange)
    /// The answer is written, but the socket is full. The next request waits until the peer has read some of it;
    /// otherwise a client that sends requests without reading could make the server buffer any number of answers.
    case backedUp
    /// The answer was sent before the whole request had arrived. The rest is read and dropped, because closing now
    /// would reset the connection and could destroy the answer.
    case draining
    /// The last answer is being sent; the connection is closed after it.
    case closing
  }

  /// Input that arrived after the request that is being answered.
  private enum Arrival {
    case part(HTTPServerRequestPart)
    case fault(HTTPParserError)
    case inputClosed
  }

  let services: WireServices
  private let peerCommonName: String?
  private var source = RequestSource.unknown
  private(set) var context: ChannelHandlerContext?
  private var state = State.waitingForHead
  private var waiting = CircularBuffer<Arrival>()
  private var isTakingWaiting = false
  private var isReadHeldBack = false

  private var isReading = false
  private var isFlushNeeded = false
  private var isFlushScheduled = false

  private var timeout: MovingTimeout?
  /// Checked once per read: most requests arrive whole and are answered in the same turn.
  private var hasTimeoutChanged = false

  private static let drainTime = TimeAmount.seconds(5)

  init(services: WireServices, peerCommonName: String?) {
    self.services = services
    self.peerCommonName = peerCommonName
  }

  // MARK: Channel events

  func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    source = RequestSource(of: context.channel)
    // Keeps this handler alive until `tearDown`. A weak reference would make every retain and release of the handler
    // slower.
    timeout = MovingTimeout(on: context.eventLoop) { self.timedOut() }
    timeout?.set(context.eventLoop.now + services.limits.headerTimeout)
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    // Passes on the read that was held back: the next handler needs it.
    if isReadHeldBack { context.read() }
    tearDown()
  }

  func channelInactive(context: ChannelHandlerContext) {
    tearDown()
    context.fireChannelInactive()
  }

  private func tearDown() {
    timeout?.end()
    context = nil
    waiting.removeAll()
    if case .answering(let exchange) = state { exchange.connectionLost() }
    state = .closing
  }

  func read(context: ChannelHandlerContext) {
    if isBusy { isReadHeldBack = true } else { context.read() }
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    isReading = true
    arrive(.part(unwrapInboundIn(data)), context)
  }

  func channelReadComplete(context: ChannelHandlerContext) {
    isReading = false
    if isFlushNeeded { flush() }
    if hasTimeoutChanged { setTimeout() }
  }

  func channelWritabilityChanged(context: ChannelHandlerContext) {
    if context.channel.isWritable {
      switch state {
      case .answering(let exchange): exchange.flushStream()
      case .backedUp: goOn()
      case .waitingForHead, .receiving, .draining, .closing: break
      }
    }
    context.fireChannelWritabilityChanged()
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    switch event {
    case ChannelEvent.inputClosed: arrive(.inputClosed, context)
    case is ChannelShouldQuiesceEvent: quiesce(context)
    default: context.fireUserInboundEventTriggered(event)
    }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    guard let error = error as? HTTPParserError else { return context.close(promise: nil) }
    arrive(.fault(error), context)
  }

  // MARK: Order of requests

  private var isBusy: Bool {
    switch state {
    case .answering, .backedUp: true
    case .waitingForHead, .receiving, .draining, .closing: false
    }
  }

  private func arrive(_ arrival: Arrival, _ context: ChannelHandlerContext) {
    if !waiting.isEmpty { return waiting.append(arrival) }
    if isBusy {
      // The exchange must know at once that the client has closed its side: the answer may not be needed.
      if case .inputClosed = arrival { return closeInput(context) }
      return waiting.append(arrival)
    }
    take(arrival, context)
  }

  private func take(_ arrival: Arrival, _ context: ChannelHandlerContext) {
    switch arrival {
    case .part(.head(let head)): receiveHead(head, context)
    case .part(.body(let bytes)): receiveBody(bytes)
    case .part(.end): receiveEnd(context)
    case .fault(let error): refuse(error, context)
    case .inputClosed: closeInput(context)
    }
  }

  /// Takes the next request, which may be queued already. Its answer may come at once and call this function again.
  private func goOn() {
    state = .waitingForHead
    hasTimeoutChanged = true
    guard !isTakingWaiting else { return }
    isTakingWaiting = true
    while !isBusy, let context, let next = waiting.popFirst() { take(next, context) }
    isTakingWaiting = false
    if !isReading, hasTimeoutChanged { setTimeout() }
    guard !isBusy, isReadHeldBack, let context else { return }
    isReadHeldBack = false
    context.read()
  }

  private func closeInput(_ context: ChannelHandlerContext) {
    switch state {
    // A client that has closed its side may still wait for an answer, but not for a stream.
    case .answering(let exchange) where !exchange.isStreaming:
      exchange.keepsAlive = false
      exchange.abandon()
    case .backedUp: endConnection(context)
    case .closing: break
    case .waitingForHead, .receiving, .answering, .draining: context.close(promise: nil)
    }
  }

  /// The server is stopping: the current request is the last.
  private func quiesce(_ context: ChannelHandlerContext) {
    switch state {
    case .waitingForHead: context.close(promise: nil)
    case .receiving(let exchange): exchange.keepsAlive = false
    case .answering(let exchange):
      exchange.keepsAlive = false
      waiting.removeAll()
      exchange.refuseIfWaiting()
    case .backedUp: endConnection(context)
    case .draining, .closing: break
    }
  }

  private func refuse(_ error: HTTPParserError, _ context: ChannelHandlerContext) {
    let refusal: HTTPResponse =
      error == .headerOverflow
      ? .problem(431, "the headers are too large") : .problem(400, "not a valid HTTP/1.1 request: \(error)")
    switch state {
    case .waitingForHead, .receiving:
      let exchange = HTTP1Exchange(handler: self, method: "GET", keepsAlive: false, version: .http1_1)
      state = .answering(exchange)
      exchange.respond(refusal)
    case .answering, .backedUp, .closing: break
    case .draining: context.close(promise: nil)
    }
  }

  // MARK: Request

  private func receiveHead(_ head: HTTPRequestHead, _ context: ChannelHandlerContext) {
    guard case .waitingForHead = state else { return }
    let target = RequestTarget(head.uri)
    var headers: [(name: String, value: String)] = head.headers.map { ($0.name, $0.value) }
    if let host = target.host { headers.insert(("host", host), at: 0) }
    // After a request that offers to change the protocol, the decoder stops reading.
    let keepsAlive = head.isKeepAlive && !head.headers.contains(name: "upgrade")
    let exchange = HTTP1Exchange(
      handler: self, method: head.method.rawValue, keepsAlive: keepsAlive, version: head.version)
    exchange.request = HTTPRequest(
      method: head.method.rawValue, path: target.path, query: target.query, headers: headers,
      peerCommonName: peerCommonName)
    exchange.request.source = source
    state = .receiving(exchange)
    hasTimeoutChanged = true

    route(exchange)
    let limit = services.limits.maxBodyBytes
    if let length = head.headers.first(name: "content-length").flatMap({ Int($0) }), length > limit {
      return refuseNow(exchange, bodyTooLarge(limit))
    }
    // HTTP/1.0 has no interim answers (RFC 9110, section 10.1.1).
    if head.version == .http1_1, head.headers.first(name: "expect")?.lowercased() == "100-continue" {
      if let refusal = exchange.refusal { return refuseNow(exchange, refusal) }
      write(ByteBuffer(string: "HTTP/1.1 100 Continue\r\n\r\n"))
      flush()
    }
  }

  private func route(_ exchange: HTTP1Exchange) {
    let request = exchange.request
    if let access = services.access {
      switch access.verdict(on: request) {
      case .answer(let answer): return exchange.refusal = answer
      case .serve(let headers): exchange.addedHeaders = headers
      }
    }
    switch services.http.match(method: request.method, path: request.path) {
    case .handler(let handler): exchange.routed = handler
    case let miss: exchange.refusal = services.http.response(to: miss, method: request.method, path: request.path)
    }
  }

  private func receiveBody(_ bytes: ByteBuffer) {
    guard case .receiving(let exchange) = state else { return }
    hasTimeoutChanged = true
    let limit = services.limits.maxBodyBytes
    guard exchange.receivedBytes + bytes.readableBytes <= limit else { return refuseNow(exchange, bodyTooLarge(limit)) }
    exchange.receivedBytes += bytes.readableBytes
    guard exchange.refusal == nil else { return }
    if exchange.request.body.readableBytes == 0 {
      exchange.request.body = bytes
    } else {
      exchange.request.body.writeImmutableBuffer(bytes)
    }
  }

  private func receiveEnd(_ context: ChannelHandlerContext) {
    switch state {
    case .waitingForHead, .answering, .backedUp, .closing: break
    case .draining: context.close(promise: nil)
    case .receiving(let exchange):
      state = .answering(exchange)
      hasTimeoutChanged = true
      if let refusal = exchange.refusal {
        exchange.respond(refusal)
      } else if let handler = exchange.routed {
        let request = exchange.request
        exchange.request.body = ByteBuffer()
        handler(request, exchange)
      }
    }
  }

  /// Answers before the body has arrived. The connection cannot be used afterwards.
  private func refuseNow(_ exchange: HTTP1Exchange, _ refusal: HTTPResponse) {
    exchange.keepsAlive = false
    exchange.isDraining = true
    state = .answering(exchange)
    exchange.respond(refusal)
  }

  // MARK: Response, called by the exchange

  var isWritable: Bool { context?.channel.isWritable ?? false }

  func write(_ bytes: ByteBuffer, promise: EventLoopPromise<Void>? = nil) {
    guard let context else {
      promise?.fail(ChannelError.ioOnClosedChannel)
      return
    }
    context.write(wrapOutboundOut(.byteBuffer(bytes)), promise: promise)
    setNeedsFlush()
  }

  /// The answer is complete.
  func finish(_ exchange: HTTP1Exchange) {
    guard let context else { return }
    if exchange.keepsAlive {
      if isWritable { return goOn() }
      state = .backedUp
      // If the socket becomes writable, the next request is taken at once.
      flush()
    } else if exchange.isDraining {
      state = .draining
      hasTimeoutChanged = false
      timeout?.set(context.eventLoop.now + Self.drainTime)
      flush()
    } else {
      endConnection(context)
    }
  }

  /// Closes the connection once the answer has been sent.
  private func endConnection(_ context: ChannelHandlerContext) {
    state = .closing
    waiting.removeAll()
    let written = context.eventLoop.makePromise(of: Void.self)
    written.futureResult.assumeIsolated().whenComplete { [weak self] _ in self?.context?.close(promise: nil) }
    write(ByteBuffer(), promise: written)
    flush()
  }

  /// One flush at the end of the event-loop turn.
  private func setNeedsFlush() {
    isFlushNeeded = true
    guard !isReading, !isFlushScheduled, let context else { return }
    isFlushScheduled = true
    context.eventLoop.assumeIsolatedUnsafeUnchecked().execute {
      self.isFlushScheduled = false
      if self.isFlushNeeded { self.flush() }
    }
  }

  private func flush() {
    if case .answering(let exchange) = state { exchange.flushStream() }
    isFlushNeeded = false
    context?.flush()
  }

  func abort() { context?.close(promise: nil) }

  /// Hands the connection over to the handlers of another protocol.
  func leave() {
    timeout?.end()
    state = .closing
  }

  /// Schedules a flush of the stream's bytes at the end of the turn.
  func streamGrew() { setNeedsFlush() }

  // MARK: Timeouts

  private func setTimeout() {
    hasTimeoutChanged = false
    guard let context else { return }
    let now = context.eventLoop.now
    switch state {
    case .waitingForHead: timeout?.set(now + services.limits.idleTimeout)
    case .receiving(let exchange):
      // Limits the total time for a body, however steadily its bytes arrive.
      let latest = exchange.bodyDeadline ?? now + services.limits.bodyTimeout
      exchange.bodyDeadline = latest
      timeout?.set(min(now + services.limits.bodyIdleTimeout, latest))
    case .answering, .backedUp, .closing: timeout?.lift()
    case .draining: break
    }
  }

  private func timedOut() {
    guard let context else { return }
    switch state {
    case .receiving(let exchange): refuseNow(exchange, .problem(408, "the body did not arrive in time"))
    case .waitingForHead, .draining: context.close(promise: nil)
    case .answering, .backedUp, .closing: break
    }
  }
}
