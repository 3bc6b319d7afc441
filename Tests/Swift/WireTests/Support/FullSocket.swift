import NIOCore
import NIOEmbedded

/// A socket that is full after each write until `drain` is called, like that of a peer that does not read.
final class FullSocket: ChannelOutboundHandler {
  typealias OutboundIn = ByteBuffer

  private let channel: EmbeddedChannel
  private var takesAll = false

  /// Inserts this handler in front of the socket of `channel`.
  init(before channel: EmbeddedChannel) throws {
    self.channel = channel
    try channel.pipeline.syncOperations.addHandler(self, position: .first)
  }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    if !takesAll { channel.isWritable = false }
    context.write(data, promise: promise)
  }

  /// Simulates that the peer reads again.
  func drain() {
    takesAll = true
    channel.isWritable = true
    channel.pipeline.fireChannelWritabilityChanged()
  }
}

/// A socket that takes nothing until `release` is called.
final class StuckSocket: ChannelOutboundHandler {
  typealias OutboundIn = ByteBuffer

  private var context: ChannelHandlerContext?
  private var held: [(data: NIOAny, promise: EventLoopPromise<Void>?)] = []

  /// Inserts this handler in front of the socket of `channel`.
  init(before channel: EmbeddedChannel) throws {
    try channel.pipeline.syncOperations.addHandler(self, position: .first)
  }

  func handlerAdded(context: ChannelHandlerContext) { self.context = context }
  func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    held.append((data, promise))
  }

  func flush(context: ChannelHandlerContext) {}

  /// Passes on what was written.
  func release() {
    let writes = held
    held = []
    for write in writes { context?.writeAndFlush(write.data, promise: write.promise) }
  }
}
