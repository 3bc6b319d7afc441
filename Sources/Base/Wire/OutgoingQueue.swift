import NIOCore

/// The bytes that one stream has to send, in order. The first chunk is stored inline, so a unary answer allocates
/// nothing here.
package struct OutgoingQueue {
  /// A gRPC prefix, which may be partly taken, and the bytes after it.
  private struct Chunk {
    /// The five prefix bytes, the next one in the lowest byte.
    var prefix: UInt64
    var prefixCount: Int
    var body: ByteBuffer

    var count: Int { prefixCount + body.readableBytes }
  }

  private var first: Chunk?
  private var rest: [Chunk] = []
  private var restStart = 0

  /// The number of queued bytes, prefixes included.
  package private(set) var count = 0

  package var isEmpty: Bool { count == 0 }

  package init() {}

  package mutating func append(_ bytes: ByteBuffer) {
    guard bytes.readableBytes > 0 else { return }
    append(Chunk(prefix: 0, prefixCount: 0, body: bytes))
  }

  /// Appends a gRPC message with its prefix (uncompressed, `message.readableBytes` long).
  package mutating func appendMessage(_ message: ByteBuffer) {
    appendPrefix(messageBytes: message.readableBytes, message)
  }

  /// Appends the prefix of a message of `messageBytes`, followed by those of its bytes that exist already.
  package mutating func appendPrefix(messageBytes: Int, _ beginning: ByteBuffer = ByteBuffer()) {
    let length = UInt64(UInt32(messageBytes).byteSwapped)
    append(Chunk(prefix: length << 8, prefixCount: GRPCDeframer.prefixBytes, body: beginning))
  }

  private mutating func append(_ chunk: Chunk) {
    count += chunk.count
    if first == nil {
      first = chunk
    } else {
      rest.append(chunk)
    }
  }

  /// Moves the next `count` bytes (at most `self.count`) to the end of `buffer`.
  package mutating func move(_ count: Int, to buffer: inout ByteBuffer) {
    precondition(count <= self.count, "more bytes asked for than are queued")
    self.count -= count
    var left = count
    while left > 0 {
      left -= Self.move(left, of: &first!, to: &buffer)
      if first!.count == 0 { advance() }
    }
    if self.count == 0 {
      // Any remaining chunks are empty.
      first = nil
      if !rest.isEmpty { rest.removeAll() }
      restStart = 0
    }
  }

  private static func move(_ limit: Int, of chunk: inout Chunk, to buffer: inout ByteBuffer) -> Int {
    let prefixBytes = min(limit, chunk.prefixCount)
    let bodyBytes = min(limit - prefixBytes, chunk.body.readableBytes)
    // One write for both parts, because most messages are short.
    buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: prefixBytes + bodyBytes) { target in
      withUnsafeBytes(of: chunk.prefix.littleEndian) { prefix in
        target.copyMemory(from: UnsafeRawBufferPointer(rebasing: prefix[..<prefixBytes]))
      }
      chunk.body.withUnsafeReadableBytes { body in
        let rest = UnsafeMutableRawBufferPointer(rebasing: target[prefixBytes...])
        rest.copyMemory(from: UnsafeRawBufferPointer(rebasing: body[..<bodyBytes]))
      }
      return prefixBytes + bodyBytes
    }
    chunk.prefix >>= 8 * prefixBytes
    chunk.prefixCount -= prefixBytes
    chunk.body.moveReaderIndex(forwardBy: bodyBytes)
    return prefixBytes + bodyBytes
  }

  private mutating func advance() {
    guard restStart < rest.count else {
      first = nil
      return
    }
    first = rest[restStart]
    rest[restStart].body = ByteBuffer()
    restStart += 1
    if restStart == rest.count {
      rest.removeAll(keepingCapacity: true)
      restStart = 0
    } else if restStart >= 64, restStart * 2 >= rest.count {
      rest.removeFirst(restStart)
      restStart = 0
    }
  }

  package mutating func removeAll() { self = OutgoingQueue() }
}
