import FolderIO
import Glibc
import HostSupport

/// Blobs as files of a folder, `ab/cdef…`. Several helpers, machines and servers may use the folder at the same time. A
/// file gets its name when it is complete, so nobody sees a half one.
package struct FolderStore: BlobStore {
  /// The folder of files that are being written. `leasehold import` leaves it out.
  private static let temporaryFolder = "tmp"
  /// Older files there were left by a helper that was killed.
  private static let maxWritingSeconds = 3_600
  /// The janitor may remove an empty folder between its creation and the move of a file into it.
  private static let maxMoves = 8

  private let root: String

  /// Makes the folder if only its last part is missing.
  package init(root: String) throws(BlobStoreFailure) {
    guard root.hasPrefix("/") else { throw BlobStoreFailure("\(root) is not an absolute path of a folder") }
    if mkdir(root, 0o777) != 0, errno != EEXIST {
      throw BlobStoreFailure("the folder \(root) cannot be made: \(describe(errno))")
    }
    if let reason = RootGuard.foreignIndex(in: root) { throw BlobStoreFailure("\(root): \(reason)") }
    self.root = root
    removeLeftovers()
  }

  package var place: String { root }

  package func read(_ name: String) throws(BlobStoreFailure) -> (any BlobReader)? {
    let path = "\(root)/\(name)"
    let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW)
    guard descriptor >= 0 else {
      if errno == ENOENT { return nil }
      throw BlobStoreFailure("\(path) cannot be read: \(describe(errno))")
    }
    var status = stat()
    guard fstat(descriptor, &status) == 0, let bytes = Self.size(status) else {
      _ = close(descriptor)
      return nil
    }
    return FileReader(descriptor: descriptor, path: path, bytes: bytes)
  }

  package func size(_ name: String) throws(BlobStoreFailure) -> Int64? {
    var status = stat()
    guard lstat("\(root)/\(name)", &status) == 0 else {
      if errno == ENOENT { return nil }
      throw BlobStoreFailure("\(root)/\(name) cannot be found: \(describe(errno))")
    }
    return Self.size(status)
  }

  /// ccache stores no empty blobs. After a power failure, a file may be there without its contents.
  private static func size(_ status: stat) -> Int64? {
    status.st_mode & S_IFMT == S_IFREG && status.st_size > 0 ? Int64(status.st_size) : nil
  }

  package func remove(_ name: String) throws(BlobStoreFailure) -> Bool {
    if unlink("\(root)/\(name)") == 0 { return true }
    if errno == ENOENT { return false }
    throw BlobStoreFailure("\(root)/\(name) cannot be deleted: \(describe(errno))")
  }

  package func write(_ name: String, bytes: Int64) throws(BlobStoreFailure) -> any BlobWriter {
    let folder = "\(root)/\(Self.temporaryFolder)"
    let temporary = "\(folder)/\(String(UInt64.random(in: 0...UInt64.max), radix: 16))"
    var descriptor = Self.create(temporary)
    if descriptor < 0, errno == ENOENT, mkdir(folder, 0o777) == 0 || errno == EEXIST {
      descriptor = Self.create(temporary)
    }
    guard descriptor >= 0 else { throw BlobStoreFailure("\(temporary) cannot be written: \(describe(errno))") }
    return FileWriter(descriptor: descriptor, temporary: temporary, path: "\(root)/\(name)", maxMoves: Self.maxMoves)
  }

  private static func create(_ path: String) -> Int32 { open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o666) }

  private func removeLeftovers() {
    let folder = "\(root)/\(Self.temporaryFolder)"
    guard let stream = opendir(folder) else { return }
    defer { closedir(stream) }
    var status = stat()
    let now = time(nil)
    while let entry = readdir(stream) {
      let name = withUnsafeBytes(of: entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
      let path = "\(folder)/\(name)"
      if lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
        now - status.st_mtim.tv_sec > Self.maxWritingSeconds
      {
        unlink(path)
      }
    }
  }
}

private struct FileReader: BlobReader {
  let descriptor: Int32
  let path: String
  let bytes: Int64

  func read(into buffer: UnsafeMutableRawBufferPointer) throws(BlobStoreFailure) -> Int {
    while true {
      let count = systemRead(descriptor, buffer)
      if count >= 0 { return count }
      if errno != EINTR { throw BlobStoreFailure("\(path) cannot be read: \(describe(errno))") }
    }
  }

  func close() { systemClose(descriptor) }
}

private struct FileWriter: BlobWriter {
  let descriptor: Int32
  let temporary: String
  let path: String
  let maxMoves: Int

  func write(_ bytes: UnsafeRawBufferPointer) throws(BlobStoreFailure) {
    var rest = bytes
    while !rest.isEmpty {
      let count = systemWrite(descriptor, rest)
      if count >= 0 {
        rest = UnsafeRawBufferPointer(rebasing: rest[count...])
      } else if errno != EINTR {
        throw failure(errno)
      }
    }
  }

  func finish() throws(BlobStoreFailure) {
    // Some network file systems report a full disk only now.
    guard systemClose(descriptor) == 0 else {
      let code = errno
      unlink(temporary)
      throw failure(code)
    }
    for _ in 0..<maxMoves {
      if rename(temporary, path) == 0 { return }
      guard errno == ENOENT, let slash = path.lastIndex(of: "/"),
        mkdir(String(path[..<slash]), 0o777) == 0 || errno == EEXIST
      else { break }
    }
    let code = errno
    unlink(temporary)
    throw failure(code)
  }

  func cancel() {
    systemClose(descriptor)
    unlink(temporary)
  }

  private func failure(_ code: Int32) -> BlobStoreFailure {
    BlobStoreFailure("\(path) cannot be written: \(describe(code))")
  }
}

// The system's calls, whose names the types above use for their own.
private func systemRead(_ descriptor: Int32, _ buffer: UnsafeMutableRawBufferPointer) -> Int {
  read(descriptor, buffer.baseAddress, buffer.count)
}

private func systemWrite(_ descriptor: Int32, _ bytes: UnsafeRawBufferPointer) -> Int {
  write(descriptor, bytes.baseAddress, bytes.count)
}

@discardableResult
private func systemClose(_ descriptor: Int32) -> Int32 { close(descriptor) }
