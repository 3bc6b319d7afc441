import NIOCore
import NIOWebSocket

/// A connection that has become a WebSocket (RFC 6455). Receives whole messages and sends text messages. Bound to its
/// event loop; messages sent after the end are dropped. While the peer does not read, nothing is read from it either.
package final class WebSocket: ChannelDuplexHandler {
  package typealias InboundIn = WebSocketFrame
  package typealias OutboundIn = Never
  package typealias OutboundOut = WebSocketFrame

  package let eventLoop: any EventLoop
  /// Called with each whole message, text or binary.
  package var onMessage: ((ByteBuffer) -> Void)?
  /// Called when the peer has gone, but not after `close`.
  package var onClose: (() -> Void)?
  /// Called when the pending bytes have fallen below the low-water mark.
  package var onWritable: (() -> Void)?
  /// Bytes accepted by `send` that the peer has not yet taken.
  package private(set) var pendingBytes = 0

  private let limits: WireLimits
  private var context: ChannelHandlerContext?
  /// The beginning of a message that is split into several frames.
  private var parts: ByteBuffer?
  private var isAboveHighWater = false
  private var isReadHeldBack = false
  private var hasReadSinceProbe = false
  private var probe: Scheduled<Void>?
  private var isOver = false
  private var isFlushScheduled = false

  /// How long the peer may take to read the pending messages and answer the close frame.
  private static let closeTime = TimeAmount.seconds(30)

  init(limits: WireLimits, eventLoop: any EventLoop) {
    self.limits = limits
    self.eventLoop = eventLoop
  }

  // MARK: Interface for the user

  package func send(_ text: ByteBuffer) {
    guard !isOver, let context else { return }
    let count = text.readableBytes
    pendingBytes += count
    if pendingBytes > limits.streamHighWaterBytes { isAboveHighWater = true }
    let written = eventLoop.makePromise(of: Void.self)
    written.futureResult.assumeIsolatedUnsafeUnchecked().whenComplete { _ in self.taken(count) }
    context.write(wrapOutboundOut(WebSocketFrame(fin: true, opcode: .text, data: text)), promise: written)
    scheduleFlush()
  }

  package func notifyWhenDrained() {
    if pendingBytes > 0 { isAboveHighWater = true }
  }

  package func close() { close(.normalClosure) }

  private func close(_ code: WebSocketErrorCode) {
    guard !isOver, let context else { return }
    end()
    var reason = ByteBuffer()
    reason.write(webSocketErrorCode: code)
    context.writeAndFlush(
      wrapOutboundOut(WebSocketFrame(fin: true, opcode: .connectionClose, data: reason)), promise: nil)
    eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: Self.closeTime) {
      self.context?.close(promise: nil)
    }
  }

  /// Releases the callbacks; none is called any more.
  private func end() {
    isOver = true
    parts = nil
    onMessage = nil
    onClose = nil
    onWritable = nil
  }

  /// One flush at the end of the event-loop turn.
  private func scheduleFlush() {
    guard !isFlushScheduled else { return }
    isFlushScheduled = true
    eventLoop.assumeIsolatedUnsafeUnchecked().execute {
      self.isFlushScheduled = false
      self.context?.flush()
    }
  }

  private func taken(_ count: Int) {
    pendingBytes -= count
    guard pendingBytes < limits.streamLowWaterBytes else { return }
    readOn()
    guard isAboveHighWater else { return }
    isAboveHighWater = false
    onWritable?()
  }

  // MARK: Channel events

  package func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    scheduleProbe()
  }

  package func handlerRemoved(context: ChannelHandlerContext) { lose() }

  package func channelInactive(context: ChannelHandlerContext) {
    lose()
    context.fireChannelInactive()
  }

  private func lose() {
    context = nil
    probe?.cancel()
    probe = nil
    let onClose = onClose
    end()
    onClose?()
  }

  package func read(context: ChannelHandlerContext) {
    // The channel's own mark also counts the answers to control frames.
    if pendingBytes > limits.streamHighWaterBytes || !context.channel.isWritable {
      isReadHeldBack = true
    } else {
      context.read()
    }
  }

  private func readOn() {
    guard isReadHeldBack, let context else { return }
    isReadHeldBack = false
    read(context: context)
  }

  package func channelWritabilityChanged(context: ChannelHandlerContext) {
    if context.channel.isWritable { readOn() }
    context.fireChannelWritabilityChanged()
  }

  /// Sends a ping after `keepaliveInterval` without a frame from the peer, to check that it is alive, as on HTTP/2.
  private func scheduleProbe() {
    hasReadSinceProbe = false
    guard let interval = limits.keepaliveInterval else { return }
    let loop = eventLoop.assumeIsolatedUnsafeUnchecked()
    probe = loop.scheduleTask(in: interval) { [self] in
      guard let context = self.context else { return }
      guard !hasReadSinceProbe else { return scheduleProbe() }
      context.writeAndFlush(wrapOutboundOut(WebSocketFrame(fin: true, opcode: .ping, data: ByteBuffer())), promise: nil)
      probe = loop.scheduleTask(in: limits.keepaliveTimeout) { [self] in
        guard let context = self.context else { return }
        if hasReadSinceProbe { scheduleProbe() } else { context.close(promise: nil) }
      }
    }
  }

  package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let frame = unwrapInboundIn(data)
    hasReadSinceProbe = true
    if isOver {
      // The peer's answer to the close frame.
      if frame.opcode == .connectionClose { context.close(promise: nil) }
      return
    }
    // Clients must mask their frames (section 5.1).
    guard frame.maskKey != nil else { return fail(.protocolError) }
    switch frame.opcode {
    case .text, .binary:
      guard parts == nil else { return fail(.protocolError) }
      receive(frame.unmaskedData, isLast: frame.fin)
    case .continuation:
      guard parts != nil else { return fail(.protocolError) }
      receive(frame.unmaskedData, isLast: frame.fin)
    case .ping:
      context.writeAndFlush(
        wrapOutboundOut(WebSocketFrame(fin: true, opcode: .pong, data: frame.unmaskedData)), promise: nil)
    case .connectionClose: leave(context)
    default: break
    }
  }

  private func receive(_ data: ByteBuffer, isLast: Bool) {
    let held = parts?.readableBytes ?? 0
    guard held + data.readableBytes <= limits.maxBodyBytes else { return fail(.messageTooLarge) }
    var whole = parts ?? ByteBuffer()
    whole.writeImmutableBuffer(data)
    parts = isLast ? nil : whole
    if isLast { onMessage?(whole) }
  }

  /// Answers the peer's close frame and ends the connection.
  private func leave(_ context: ChannelHandlerContext) {
    let onClose = onClose
    end()
    var reason = ByteBuffer()
    reason.write(webSocketErrorCode: .normalClosure)
    let written = eventLoop.makePromise(of: Void.self)
    written.futureResult.assumeIsolatedUnsafeUnchecked().whenComplete { _ in self.context?.close(promise: nil) }
    context.writeAndFlush(
      wrapOutboundOut(WebSocketFrame(fin: true, opcode: .connectionClose, data: reason)), promise: written)
    onClose?()
  }

  package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    switch event {
    case ChannelEvent.inputClosed: context.close(promise: nil)
    case is ChannelShouldQuiesceEvent:
      fail(.goingAway)
    default: context.fireUserInboundEventTriggered(event)
    }
  }

  package func errorCaught(context: ChannelHandlerContext, error: any Error) {
    switch error {
    case NIOWebSocketError.invalidFrameLength: fail(.messageTooLarge)
    case is NIOWebSocketError: fail(.protocolError)
    default: context.close(promise: nil)
    }
  }

  /// Closes the socket after an error or a shutdown, and notifies its user.
  private func fail(_ code: WebSocketErrorCode) {
    let onClose = onClose
    close(code)
    onClose?()
  }
}
