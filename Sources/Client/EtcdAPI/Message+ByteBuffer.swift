package import NIOCore
package import SwiftProtobuf

// Converts messages from and to NIO's buffers without copying.

extension Message {
  /// Decodes one message. Unknown fields are dropped.
  ///
  /// Transactions can be nested. Each one costs two levels, and etcd limits the nesting only by its number of
  /// operations, so the depth limit is well above protobuf's usual 100.
  package init(wire buffer: ByteBuffer) throws {
    var options = BinaryDecodingOptions()
    options.discardUnknownFields = true
    options.messageDepthLimit = 300
    try self.init(serializedBytes: MessageBytes(buffer: buffer), options: options)
  }

  package var wireBuffer: ByteBuffer {
    do {
      let bytes: MessageBytes = try serializedBytes()
      return bytes.buffer
    } catch {
      // Proto3 messages have no required fields, so only a message of more than 2 GiB can fail.
      preconditionFailure("\(Self.protoMessageName) cannot be encoded: \(error)")
    }
  }
}

/// Lets SwiftProtobuf read and write a `ByteBuffer`.
private struct MessageBytes: SwiftProtobufContiguousBytes {
  var buffer: ByteBuffer

  init(buffer: ByteBuffer) { self.buffer = buffer }

  init(repeating byte: UInt8, count: Int) { buffer = ByteBuffer(repeating: byte, count: count) }

  init<S: Sequence>(_ sequence: S) where S.Element == UInt8 { buffer = ByteBuffer(bytes: sequence) }

  var count: Int { buffer.readableBytes }

  func withUnsafeBytes<R>(_ body: (UnsafeRawBufferPointer) throws -> R) rethrows -> R {
    try buffer.withUnsafeReadableBytes(body)
  }

  mutating func withUnsafeMutableBytes<R>(_ body: (UnsafeMutableRawBufferPointer) throws -> R) rethrows -> R {
    try buffer.withUnsafeMutableReadableBytes(body)
  }
}
