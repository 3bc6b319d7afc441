import CNghttp2
import NIOCore

extension ByteBuffer {
  private static let frameHeaderBytes = 9
  private static let frameFlagsOffset = 4
  private static let frameStreamOffset = 5
  private static var endsStream: UInt8 { UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) }

  /// Writes a DATA frame with the next `count` bytes of the stream's output.
  ///
  /// The trailers of nearly every call are written here too, which costs much less than a further frame from nghttp2.
  /// For nghttp2 the stream ends with the DATA frame, so the flag that says so is moved from there to the trailers.
  mutating func writeDataFrame(of stream: HTTP2Stream, header: UnsafeRawBufferPointer, count: Int) {
    let hasTrailers = stream.endsPlainly
    writeWithUnsafeMutableBytes(minimumWritableBytes: header.count) { target in
      target.copyMemory(from: header)
      if hasTrailers { target[Self.frameFlagsOffset] &= ~Self.endsStream }
      return header.count
    }
    stream.takeOutput(count, into: &self)
    if hasTrailers { writePlainTrailers(of: stream.id) }
  }

  /// The fields are literals that leave HPACK's table alone.
  private mutating func writePlainTrailers(of streamID: Int32) {
    let block = StaticHeaders.grpcOKBlock
    let fields = UnsafeRawBufferPointer(start: block.utf8Start, count: block.utf8CodeUnitCount)
    let lengthAndType = UInt32(fields.count) << 8 | NGHTTP2_HEADERS.rawValue
    let frameBytes = Self.frameHeaderBytes + fields.count
    writeWithUnsafeMutableBytes(minimumWritableBytes: frameBytes) { target in
      target.storeBytes(of: lengthAndType.bigEndian, as: UInt32.self)
      target[Self.frameFlagsOffset] = Self.endsStream | UInt8(NGHTTP2_FLAG_END_HEADERS.rawValue)
      target.storeBytes(of: streamID.bigEndian, toByteOffset: Self.frameStreamOffset, as: Int32.self)
      UnsafeMutableRawBufferPointer(rebasing: target[Self.frameHeaderBytes...]).copyMemory(from: fields)
      return frameBytes
    }
  }
}
