import FoundationEssentials
import NIOCore
import NIOPosix

/// Lines over a connection, in both directions.
struct Lines: Sendable {
  typealias Channel = NIOAsyncChannel<ByteBuffer, ByteBuffer>

  /// Longer ones end the connection.
  private static let maxBytes = 1 << 20

  static func connect(host: String, port: Int) async throws -> Channel {
    try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .connectTimeout(.seconds(2))
      .connect(host: host, port: port) { channel in channel.eventLoop.makeCompletedFuture { try wrap(channel) } }
  }

  static func listen(host: String) async throws -> NIOAsyncChannel<Channel, Never> {
    try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .bind(host: host, port: 0) { channel in channel.eventLoop.makeCompletedFuture { try wrap(channel) } }
  }

  private static func wrap(_ channel: any NIOCore.Channel) throws -> Channel {
    try channel.pipeline.syncOperations.addHandler(ByteToMessageHandler(Splitter(), maximumBufferSize: maxBytes))
    return try Channel(wrappingChannelSynchronously: channel)
  }

  static func encode(_ value: some Encodable) throws -> ByteBuffer {
    ByteBuffer(bytes: Array(try JSONEncoder().encode(value)) + [UInt8(ascii: "\n")])
  }

  static func decode<Value: Decodable>(_ line: ByteBuffer, as type: Value.Type = Value.self) throws -> Value {
    try JSONDecoder().decode(type, from: Data(line.readableBytesView))
  }

  private struct Splitter: ByteToMessageDecoder {
    typealias InboundOut = ByteBuffer

    mutating func decode(context: ChannelHandlerContext, buffer: inout ByteBuffer) throws -> DecodingState {
      guard let end = buffer.readableBytesView.firstIndex(of: UInt8(ascii: "\n")) else { return .needMoreData }
      let line = buffer.readSlice(length: end - buffer.readerIndex)!
      buffer.moveReaderIndex(forwardBy: 1)
      context.fireChannelRead(wrapInboundOut(line))
      return .continue
    }

    /// Text without a line break at its end is not a line.
    mutating func decodeLast(
      context: ChannelHandlerContext, buffer: inout ByteBuffer, seenEOF: Bool
    ) throws -> DecodingState { try decode(context: context, buffer: &buffer) }
  }
}
