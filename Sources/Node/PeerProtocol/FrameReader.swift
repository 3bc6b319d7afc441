import Primitives

/// Collects the bytes from a connection and splits them into frames. It holds at most one unfinished frame and the rest
/// of the last piece. It allocates memory only for received bytes, not for an announced length.
package struct FrameReader: Sendable {
  /// The largest accepted payload. It is small until the handshake is over.
  package var maxPayloadBytes: Int
  private var bytes: [UInt8] = []
  /// The bytes before this index have been returned.
  private var start = 0

  /// Capacity to keep when the buffer is empty. A larger buffer, left by a large frame, is freed.
  private static let keptCapacityBytes = 256 * 1024

  package init(maxPayloadBytes: Int) { self.maxPayloadBytes = maxPayloadBytes }

  /// Bytes of the unfinished frame.
  package var unfinishedBytes: Int { bytes.count - start }

  package mutating func append(_ piece: UnsafeRawBufferPointer) {
    if start == bytes.count {
      bytes.removeAll(keepingCapacity: bytes.capacity <= Self.keptCapacityBytes)
    } else if start > 0 {
      bytes.removeFirst(start)
    }
    start = 0
    bytes.append(contentsOf: piece)
  }

  /// Returns the next frame; nil when more bytes are needed. After an error the start of the next frame is unknown, so
  /// the connection has to be closed.
  package mutating func next() throws(PeerProtocolError) -> PeerFrame? {
    guard unfinishedBytes >= EncodedFrame.headerBytes else { return nil }
    let length = Int(fixed(at: start))
    guard length <= maxPayloadBytes else { throw .frameTooLarge(byteCount: length, limit: maxPayloadBytes) }
    guard unfinishedBytes >= length + EncodedFrame.overheadBytes else { return nil }
    let payload = start + EncodedFrame.headerBytes
    let end = payload + length
    guard CRC32C.checksum(bytes[start..<end]) == fixed(at: end) else { throw .badChecksum }
    let frame = try PeerFrame(type: bytes[start + 4], payload: bytes[payload..<end])
    start = end + EncodedFrame.checksumBytes
    return frame
  }

  private func fixed(at index: Int) -> UInt32 {
    (0..<4).reduce(0) { $0 | UInt32(bytes[index + $1]) << (8 * UInt32($1)) }
  }
}
