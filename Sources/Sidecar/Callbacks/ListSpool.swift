import Glibc
import HostSupport
import LeaseholdCallbackCore
import NIOCore
import Primitives
import Synchronization

/// Reads a list at the server's speed, and passes it on at the sidecar's, so that no time limit of the server cuts it.
///
/// What the sidecar has not taken yet waits in memory, and beyond that in a file without a name. If that file has no room, the
/// server has to wait.
final class ListSpool: Sendable {
  private enum Part: Sendable {
    case inMemory(ByteBuffer)
    case inFile(offset: Int64, count: Int)
  }

  private static let maxMemoryBytes = 4 << 20
  private static let maxFileBytes: Int64 = 4 << 30
  /// A node stops when its disk is full.
  private static let leastFreeBytes: Int64 = 256 << 20
  private static let lookMilliseconds: Int64 = 20

  private let folder: String
  private let memoryBytes = Atomic(0)
  /// Nil until it is needed.
  private let file = Mutex<(descriptor: Int32, bytes: Int64)?>(nil)

  init(folder: String) { self.folder = folder }

  deinit { if let file = file.withLock({ $0 }) { close(file.descriptor) } }

  /// `take` returns whether it wants the rest.
  func list(_ cache: String, at server: any CalledServer, take: @Sendable ([UInt8]) async -> Bool) async
    -> BlobListing.Ending
  {
    let (parts, arrivals) = AsyncStream.makeStream(of: Part.self)
    return await withTaskGroup(of: BlobListing.Ending.self) { group in
      group.addTask {
        defer { arrivals.finish() }
        return await server.list(cache) { body in
          guard let part = await self.keep(body) else { return false }
          arrivals.yield(part)
          return true
        }
      }
      defer { group.cancelAll() }
      for await part in parts {
        guard let bytes = await bytes(of: part) else { return .broken(reason: "its copy in \(folder) cannot be read") }
        guard await take(bytes) else { return .notBegun }
      }
      return await group.next() ?? .notBegun
    }
  }

  /// Nil if the task is cancelled.
  private func keep(_ body: ByteBuffer) async -> Part? {
    var hasRoom: Bool { memoryBytes.load(ordering: .relaxed) < Self.maxMemoryBytes }
    if !hasRoom, let part = await BlockingThreads.run({ self.write(body) }) { return part }
    while !hasRoom {
      do { try await SidecarClock.system.pause(Self.lookMilliseconds) } catch { return nil }
    }
    memoryBytes.add(body.readableBytes, ordering: .relaxed)
    return .inMemory(body)
  }

  private func bytes(of part: Part) async -> [UInt8]? {
    switch part {
    case .inMemory(let body):
      memoryBytes.subtract(body.readableBytes, ordering: .relaxed)
      return Array(buffer: body)
    case .inFile(let offset, let count): return await BlockingThreads.run { self.read(count, at: offset) }
    }
  }

  // MARK: The file

  /// Nil if the file cannot take it.
  private func write(_ body: ByteBuffer) -> Part? {
    file.withLock { file in
      if file == nil { file = open().map { ($0, 0) } }
      guard let (descriptor, offset) = file, offset < Self.maxFileBytes else { return nil }
      var space = statvfs()
      guard fstatvfs(descriptor, &space) == 0 else { return nil }
      guard space.freeBytes > Self.leastFreeBytes else { return nil }
      let count = body.withUnsafeReadableBytes { pwrite(descriptor, $0.baseAddress, $0.count, off_t(offset)) }
      guard count == body.readableBytes else { return nil }
      file?.bytes += Int64(count)
      return .inFile(offset: offset, count: count)
    }
  }

  private func open() -> Int32? {
    let path = "\(folder)/list-\(UInt64.random(in: 0 ... .max))"
    let descriptor = Glibc.open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR)
    guard descriptor >= 0 else { return nil }
    unlink(path)
    return descriptor
  }

  private func read(_ count: Int, at offset: Int64) -> [UInt8]? {
    guard let descriptor = file.withLock({ $0?.descriptor }) else { return nil }
    var bytes = [UInt8](repeating: 0, count: count)
    return pread(descriptor, &bytes, count, off_t(offset)) == count ? bytes : nil
  }
}
