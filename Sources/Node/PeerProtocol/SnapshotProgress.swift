import Primitives

/// The sender's state of one transfer, which may use several connections.
package struct SnapshotSending: Sendable {
  package let offer: SnapshotOffer
  /// Offset of the next chunk.
  package private(set) var offset: UInt64 = 0
  /// The receiver has stored all bytes before this offset.
  package private(set) var acknowledged: UInt64 = 0
  /// The end has been sent on the current connection.
  package private(set) var isEndSent = false
  private var checksum: UInt32 = 0
  /// Checksums of the stream up to the end of each chunk that was sent. An interrupted transfer resumes at one of these
  /// offsets.
  private var checksums: [UInt64: UInt32] = [:]

  package init(_ offer: SnapshotOffer) { self.offer = offer }

  /// Continues on a new connection. The receiver has `held` bytes.
  /// - Returns: the offset at which to open the stream; 0 if no chunk ended at `held`.
  package mutating func resume(held: UInt64) -> UInt64 {
    isEndSent = false
    if held > 0, let known = checksums[held] {
      (offset, checksum) = (held, known)
    } else {
      (offset, checksum) = (0, 0)
    }
    acknowledged = offset
    return offset
  }

  /// Whether the next chunk may be read and sent.
  package var hasWindow: Bool { !isEndSent && offset - acknowledged < UInt64(Limits.snapshotWindowBytes) }

  /// Returns the frame for the next bytes of the stream. If there are none, it is the end frame.
  package mutating func frame(_ bytes: [UInt8]) -> SnapshotFrame {
    guard !bytes.isEmpty else {
      isEndSent = true
      return .end(byteCount: offset, checksum: checksum)
    }
    defer {
      checksum = CRC32C.checksum(bytes, seed: checksum)
      offset += UInt64(bytes.count)
      checksums[offset] = checksum
    }
    return .chunk(offset: offset, bytes: bytes)
  }

  /// Returns false if the receiver acknowledges bytes that were never sent.
  package mutating func acknowledge(_ offset: UInt64) -> Bool {
    guard offset <= self.offset else { return false }
    acknowledged = max(acknowledged, offset)
    return true
  }
}

/// The receiver's state of one transfer.
package struct SnapshotReceiving: Sendable {
  package enum Step: Hashable, Sendable {
    case append
    /// The sender starts again from 0: discard the stored bytes, then append.
    case restart
  }

  package let offer: SnapshotOffer
  /// Number of stored bytes.
  package private(set) var offset: UInt64 = 0
  private var checksum: UInt32 = 0

  package init(_ offer: SnapshotOffer) { self.offer = offer }

  /// Returns what to do with a chunk that begins at `start`; nil if it does not fit the transfer.
  package func step(start: UInt64) -> Step? {
    if start == offset { return .append }
    return start == 0 ? .restart : nil
  }

  package mutating func restart() { (offset, checksum) = (0, 0) }

  /// Call it after the bytes have been stored.
  package mutating func append(_ bytes: [UInt8]) {
    checksum = CRC32C.checksum(bytes, seed: checksum)
    offset += UInt64(bytes.count)
  }

  /// Whether the stored bytes are the whole stream.
  package func isComplete(byteCount: UInt64, checksum: UInt32) -> Bool {
    byteCount == offset && checksum == self.checksum && (offer.byteCount ?? byteCount) == byteCount
  }
}
