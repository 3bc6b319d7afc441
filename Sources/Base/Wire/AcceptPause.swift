import Glibc
import Logging
import NIOCore

/// Pauses accepting on a listening channel when the system refuses another connection because descriptors or memory
/// have run out. New clients wait in the kernel's queue. Without the pause the event loop would retry at once and keep
/// a core busy.
///
/// NIO's AcceptBackoffHandler only holds reads back. A refused accept leaves the last read pending and the socket
/// registered, so the loop would still spin. This handler takes the socket off the poll.
///
/// Bound to its channel's event loop.
final class AcceptPause: ChannelInboundHandler {
  typealias InboundIn = any Channel
  typealias InboundOut = any Channel

  private static let pause = TimeAmount.milliseconds(200)

  private let logger: Logger
  /// Set after the first refusal, so that each series of refusals is logged once.
  private var isRefused = false

  init(logger: Logger) { self.logger = logger }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    isRefused = false
    context.fireChannelRead(data)
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    // Other errors need no pause: the closing of the channel is reported elsewhere, and a client may give up before it
    // is accepted.
    guard let refusal = error as? IOError, Self.isShortage(refusal) else {
      context.fireErrorCaught(error)
      return
    }
    if !isRefused {
      isRefused = true
      logger.warning(
        "no more connections can be accepted; new ones wait", metadata: ["reason": "\(refusal)"])
    }
    let channel = context.channel
    channel.setOption(.autoRead, value: false).whenFailure { channel.pipeline.fireErrorCaught($0) }
    channel.eventLoop.scheduleTask(in: Self.pause) {
      // Fails if the channel was closed in the meantime, which does no harm.
      _ = channel.setOption(.autoRead, value: true)
    }
  }

  private static func isShortage(_ error: IOError) -> Bool {
    [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(error.errnoCode)
  }
}
