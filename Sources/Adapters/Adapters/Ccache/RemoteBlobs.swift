import NIOCore

/// The common parts of stores on other machines. A blob is in memory while it is on its way.
enum RemoteBlobs {
  static let maxBlobBytes = 512 << 20
  /// The name of a blob that does not exist. A request for it shows whether a store answers.
  static let probeName = "leasehold-probe"

  static func writer(
    bytes: Int64, store: @escaping (ByteBuffer) throws(BlobStoreFailure) -> Void
  ) throws(BlobStoreFailure) -> any BlobWriter {
    guard bytes <= maxBlobBytes else {
      throw BlobStoreFailure("a blob of \(bytes) bytes: servers get at most \(maxBlobBytes)")
    }
    return MemoryWriter(body: ByteBufferAllocator().buffer(capacity: Int(bytes)), store: store)
  }

  /// Nil for an empty blob, which ccache never stores.
  static func reader(_ body: ByteBuffer) -> (any BlobReader)? {
    body.readableBytes > 0 ? MemoryReader(bytes: Int64(body.readableBytes), rest: body) : nil
  }
}

private struct MemoryReader: BlobReader {
  let bytes: Int64
  var rest: ByteBuffer

  mutating func read(into buffer: UnsafeMutableRawBufferPointer) throws(BlobStoreFailure) -> Int {
    let count = min(buffer.count, rest.readableBytes)
    rest.withUnsafeReadableBytes { buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0.prefix(count))) }
    rest.moveReaderIndex(forwardBy: count)
    return count
  }

  func close() {}
}

private struct MemoryWriter: BlobWriter {
  var body: ByteBuffer
  let store: (ByteBuffer) throws(BlobStoreFailure) -> Void

  mutating func write(_ bytes: UnsafeRawBufferPointer) { body.writeBytes(bytes) }
  func finish() throws(BlobStoreFailure) { try store(body) }
  func cancel() {}
}
