import CacheSidecar
import DeliveryCore
import NIOCore
import Primitives

/// Reads the line form of the event socket on one connection: splits the lines, and passes their commands to a receiver,
/// in order.
///
/// It stops reading from the socket while many lines wait for the receiver.
final class EventLineHandler: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  /// Gets the connection, and what to call for each line that has been processed.
  typealias MakeReceiver = (any EventTransport, any EventLoop, _ done: @escaping () -> Void) -> any LineReceiver

  private static let maxWaitingLines = 512

  private let makeReceiver: MakeReceiver
  private var buffer = ByteBuffer()
  private var receiver: (any LineReceiver)?
  private var waitingLines = 0
  private var hasFailed = false
  private var isReadOwed = false

  init(_ makeReceiver: @escaping MakeReceiver) { self.makeReceiver = makeReceiver }

  func handlerAdded(context: ChannelHandlerContext) {
    if context.channel.isActive { start(context) }
  }

  func channelActive(context: ChannelHandlerContext) {
    start(context)
    context.fireChannelActive()
  }

  private func start(_ context: ChannelHandlerContext) {
    guard receiver == nil else { return }
    let transport = ChannelTransport(context.channel)
    let receiver = makeReceiver(transport, context.eventLoop) { [weak self] in self?.lineDone(context) }
    transport.onProgress = { [weak receiver] in receiver?.progressed() }
    self.receiver = receiver
    context.read()
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard !hasFailed else { return }
    var bytes = unwrapInboundIn(data)
    buffer.writeBuffer(&bytes)
    while let length = buffer.readableBytesView.firstIndex(of: UInt8(ascii: "\n")).map({ $0 - buffer.readerIndex }) {
      guard length <= Limits.maxEventLineBytes, let line = buffer.readBytes(length: length) else {
        return failTooLong()
      }
      buffer.moveReaderIndex(forwardBy: 1)
      waitingLines += 1
      receiver?.take(line)
    }
    guard buffer.readableBytes <= Limits.maxEventLineBytes else { return failTooLong() }
    buffer.discardReadBytes()
  }

  func channelReadComplete(context: ChannelHandlerContext) {
    isReadOwed = true
    readIfAllowed(context)
    context.fireChannelReadComplete()
  }

  private func failTooLong() {
    hasFailed = true
    buffer.clear()
    receiver?.fail(OpFailure(.toolong, "a line is longer than \(Limits.maxEventLineBytes) bytes"))
  }

  private func lineDone(_ context: ChannelHandlerContext) {
    waitingLines -= 1
    readIfAllowed(context)
  }

  private func readIfAllowed(_ context: ChannelHandlerContext) {
    guard isReadOwed, waitingLines < Self.maxWaitingLines, context.channel.isActive else { return }
    isReadOwed = false
    context.read()
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    if case ChannelEvent.inputClosed = event {
      takeUnfinishedLine()
      receiver?.inputEnded()
    }
    context.fireUserInboundEventTriggered(event)
  }

  /// The last request needs no line end. But `ack 12` may be all that has arrived of `ack 123`.
  private func takeUnfinishedLine() {
    guard let line = buffer.readBytes(length: buffer.readableBytes), !line.isEmpty else { return }
    let settlesEvents = (try? SubscriberOp(parsingLine: line))?.lastSettled != nil
    if settlesEvents, line.last != UInt8(ascii: "}") {
      receiver?.fail(OpFailure(.unknownOp, "the last line may be cut off, and is ignored: send it with a line end"))
      return
    }
    waitingLines += 1
    receiver?.take(line)
  }

  func channelInactive(context: ChannelHandlerContext) {
    receiver?.closed()
    context.fireChannelInactive()
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    // The connection is broken. The subscriber's cursor stays.
    context.close(promise: nil)
  }
}

/// Writes lines to a NIO channel.
private final class ChannelTransport: EventTransport {
  private let channel: any Channel
  var onProgress: (() -> Void)?

  init(_ channel: any Channel) { self.channel = channel }

  func write(_ bytes: ByteBuffer) {
    let promise = channel.eventLoop.makePromise(of: Void.self)
    let bound = NIOLoopBound(self, eventLoop: channel.eventLoop)
    promise.futureResult.whenComplete { _ in bound.value.onProgress?() }
    channel.writeAndFlush(bytes, promise: promise)
  }

  var pendingBytes: Int {
    do {
      return try channel.syncOptions?.getOption(ChannelOptions.bufferedWritableBytes) ?? 0
    } catch {
      // The channel is closed, so nothing waits in it.
      return 0
    }
  }

  /// Closes the channel. Data that the peer takes at once is still sent. A stalled peer gets nothing more.
  func close() { channel.close(promise: nil) }
}
