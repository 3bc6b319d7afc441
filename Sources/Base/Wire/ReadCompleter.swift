import NIOCore

/// Completes each read at once, and drops SwiftNIO's own `channelReadComplete`. Stands next to a socket that allows
/// half-closure.
///
/// Our handlers flush when a read is complete, and that closes the channel if the client has left. SwiftNIO allows for
/// that during a read. But it also fires `channelReadComplete` at the end of the input, and then closes the input of
/// the channel without a look whether the channel is still open, which fails one of its assertions.
final class ReadCompleter: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    context.fireChannelRead(data)
    if context.channel.isActive { context.fireChannelReadComplete() }
  }

  func channelReadComplete(context: ChannelHandlerContext) {}
}
