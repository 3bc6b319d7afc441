import NIOCore

/// Closes a connection whose peer has taken no bytes for too long, whatever is being sent: an answer, a stream or
/// WebSocket messages. Stands next to the socket (or TLS). HTTP/2 uses windows and PINGs instead.
///
/// The bytes taken are the bytes written minus those that the socket still holds. TLS adds a few bytes to the socket's
/// count while something is written. That can hide a progress of some bytes, but never a stall.
final class StallGuard: ChannelOutboundHandler {
  typealias OutboundIn = IOData
  typealias OutboundOut = IOData

  /// Checks per timeout, so that a stall is noticed soon after it.
  private static let looks: Int64 = 4

  private let timeout: TimeAmount
  private var written = 0
  private var timer: Scheduled<Void>?

  // Set while bytes are pending; nil until a check has found some.
  private var taken = 0
  private var progressAt: NIODeadline?

  init(timeout: TimeAmount) { self.timeout = timeout }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    written &+= unwrapOutboundIn(data).readableBytes
    context.write(data, promise: promise)
  }

  func flush(context: ChannelHandlerContext) {
    context.flush()
    // The socket has nearly always taken everything. A check now and then costs less than one after each answer.
    if timer == nil { schedule(context) }
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    timer?.cancel()
    timer = nil
  }

  private func schedule(_ context: ChannelHandlerContext) {
    let pause = TimeAmount.nanoseconds(timeout.nanoseconds / Self.looks)
    timer = context.eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: pause) { self.look(context) }
  }

  private func look(_ context: ChannelHandlerContext) {
    timer = nil
    let pending = pendingBytes(context)
    guard pending > 0, context.channel.isActive else { return progressAt = nil }
    let now = context.eventLoop.now
    if let progressAt, written &- pending <= taken {
      if now - progressAt >= timeout { return context.close(promise: nil) }
    } else {
      taken = written &- pending
      progressAt = now
    }
    schedule(context)
  }

  /// 0 for channels that do not report it, such as those without a socket.
  private func pendingBytes(_ context: ChannelHandlerContext) -> Int {
    (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
  }
}
