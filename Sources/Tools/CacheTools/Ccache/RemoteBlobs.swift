import NIOCore
import NIOPosix
import Synchronization

/// The common parts of stores on other machines. A blob is in memory while it is on its way.
enum RemoteBlobs {
  static let maxBlobBytes = 512 << 20

  /// Runs a task, and blocks this thread until it has ended. A connection of ccache has a thread of its own.
  static func wait<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) throws -> Value {
    let promise = MultiThreadedEventLoopGroup.singleton.any().makePromise(of: Value.self)
    promise.completeWithTask(body)
    return try promise.futureResult.wait()
  }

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

/// After a failure to reach a server, compilations do without it for a while. Otherwise each of them would wait.
final class Outage: Sendable {
  private static let pause = Duration.seconds(10)

  private let last = Mutex<(until: ContinuousClock.Instant, failure: BlobStoreFailure)?>(nil)

  func check() throws(BlobStoreFailure) {
    if let last = last.withLock({ $0 }), last.until > .now { throw last.failure }
  }

  func begin(_ failure: BlobStoreFailure) { last.withLock { $0 = (.now + Self.pause, failure) } }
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
