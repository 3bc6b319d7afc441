import Glibc
import HostSupport
import NIOPosix
import Primitives

/// Reads a cache's folder, whose files have the paths of their URLs, or those of Bazel's `--disk_cache`. The times of the
/// last access stay as they are if the system permits that.
struct ContentFolder: Sendable {
  typealias Failure = CacheContent.Failure

  let path: String

  func read(_ key: Bytes, maxBytes: Int) async -> Result<[UInt8], Failure> {
    let answer = await Self.onThread { withFile(of: key) { Self.content($0, maxBytes: maxBytes) } }
    return answer ?? .failure(.unusable("the process ends"))
  }

  /// The keys that have no file.
  func absent(of keys: [Bytes]) async -> [Bytes] {
    let answer = await Self.onThread {
      keys.filter { key in
        withFile(of: key) { path in
          var status = stat()
          return stat(path, &status) == 0 ? .success(()) : .failure(Self.failure(errno))
        }.isAbsent
      }
    }
    return answer ?? []
  }

  /// Files are read on threads that may wait for a disk. Nil at the end of the process.
  static func onThread<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value? {
    do { return try await NIOThreadPool.singleton.runIfActive(body) } catch { return nil }
  }

  /// Calls `body` with the path of the key's file.
  private func withFile<Value>(of key: Bytes, _ body: (String) -> Result<Value, Failure>) -> Result<Value, Failure> {
    for layout in [JanitorLayout.plain, .diskCache] {
      // A key without a path has no file either.
      guard let components = try? layout.components(of: key) else { continue }
      let names = components.map { String(decoding: $0, as: UTF8.self) }
      let result = body(([path] + names).joined(separator: "/"))
      guard result.isAbsent else { return result }
    }
    return .failure(.absent)
  }

  private static func content(_ path: String, maxBytes: Int) -> Result<[UInt8], Failure> {
    let flags = O_RDONLY | O_CLOEXEC | O_NONBLOCK
    var descriptor = open(path, flags | keepsAccessTime)
    if descriptor < 0, errno == EPERM { descriptor = open(path, flags) }
    guard descriptor >= 0 else { return .failure(failure(errno)) }
    defer { close(descriptor) }
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { return .failure(failure(errno)) }
    guard status.st_mode & S_IFMT == S_IFREG else { return .failure(.unusable("\(path) is not a file")) }
    guard status.st_size <= maxBytes else { return .failure(.tooLong) }
    var code: Int32 = 0
    let bytes = [UInt8](unsafeUninitializedCapacity: Int(status.st_size)) { buffer, count in
      while count < buffer.count {
        let got = systemRead(descriptor, buffer.baseAddress! + count, buffer.count - count)
        if got < 0, errno == EINTR { continue }
        if got < 0 { code = errno }
        guard got > 0 else { break }
        count += got
      }
    }
    return code == 0 ? .success(bytes) : .failure(failure(code))
  }

  private static func failure(_ code: Int32) -> Failure {
    switch code {
    case ENOENT, ENOTDIR: .absent
    case EACCES: .unusable("this sidecar may not read the files")
    default: .unusable(describe(code))
    }
  }
}

extension Result where Failure == CacheContent.Failure {
  fileprivate var isAbsent: Bool { if case .failure(.absent) = self { true } else { false } }
}

private let systemRead = read
