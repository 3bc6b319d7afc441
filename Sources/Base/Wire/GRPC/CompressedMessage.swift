import CZlib
import NIOCore

/// Decompresses gRPC messages: `gzip`, which etcd accepts, and `deflate`, the other method that clients offer.
package enum CompressedMessage {
  static func isKnown(_ encoding: String) -> Bool { encoding == "gzip" || encoding == "deflate" }

  /// The largest window, and either of the two heads.
  private static let anyHead: Int32 = 15 + 32
  private static let stepBytes = 4_096

  /// Nil if the file is not valid, or its content is longer than `limit`.
  package static func unzipped(_ file: [UInt8], limit: Int) -> [UInt8]? {
    (try? decompress(ByteBuffer(bytes: file), limit: limit)).map { Array($0.readableBytesView) }
  }

  /// Never produces more than `limit` bytes and one: a small message could otherwise fill the memory. The error messages
  /// are grpc-go's.
  package static func decompress(_ compressed: ByteBuffer, limit: Int) throws(GRPCStatus) -> ByteBuffer {
    var stream = z_stream()
    var message = ByteBufferAllocator().buffer(capacity: min(limit + 1, max(stepBytes, 4 * compressed.readableBytes)))
    // zlib insists that the stream stays where it is.
    let isWhole = withUnsafeMutablePointer(to: &stream) { stream in
      guard inflateInit2_(stream, anyHead, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size)) == Z_OK else {
        return false
      }
      defer { inflateEnd(stream) }
      return compressed.withUnsafeReadableBytes { input in
        stream.pointee.next_in = UnsafeMutablePointer(mutating: input.bindMemory(to: UInt8.self).baseAddress)
        stream.pointee.avail_in = UInt32(input.count)
        var result = Z_OK
        while result == Z_OK, message.readableBytes <= limit {
          result = inflate(stream, into: &message, atMost: limit + 1 - message.readableBytes)
        }
        return result == Z_STREAM_END && stream.pointee.avail_in == 0
      }
    }
    guard message.readableBytes <= limit else {
      throw GRPCStatus(.resourceExhausted, "grpc: received message after decompression larger than max \(limit)")
    }
    guard isWhole else {
      throw GRPCStatus(.internal, "grpc: failed to decompress the received message")
    }
    return message
  }

  private static func inflate(
    _ stream: UnsafeMutablePointer<z_stream>, into message: inout ByteBuffer, atMost limit: Int
  ) -> Int32 {
    var result = Z_OK
    message.writeWithUnsafeMutableBytes(minimumWritableBytes: min(limit, stepBytes)) { output in
      let room = min(limit, output.count)
      stream.pointee.next_out = output.bindMemory(to: UInt8.self).baseAddress
      stream.pointee.avail_out = UInt32(room)
      result = CZlib.inflate(stream, Z_NO_FLUSH)
      return room - Int(stream.pointee.avail_out)
    }
    return result
  }
}
