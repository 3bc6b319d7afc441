import Glibc

/// Reads a file in pieces, sequentially or at an offset: for files that need not fit into memory.
package final class FileReader {
  package let path: String
  private let descriptor: Int32

  package init(_ path: String) throws(DiskFailure) {
    self.path = path
    descriptor = openFile(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw Self.failure("open", path) }
  }

  deinit { _ = closeFile(descriptor) }

  /// The current size in bytes.
  package func size() throws(DiskFailure) -> Int {
    var status = stat()
    guard fstat(descriptor, &status) == 0 else { throw Self.failure("inspect", path) }
    return Int(status.st_size)
  }

  /// The next `maxBytes`; fewer only at the end of the file, and none after it.
  package func read(_ maxBytes: Int) throws(DiskFailure) -> [UInt8] {
    try fill(maxBytes) { buffer, count, _ in readFile(descriptor, buffer, count) }
  }

  /// `maxBytes` from `offset` on; fewer only at the end of the file. Does not move the position of `read`.
  package func read(_ maxBytes: Int, at offset: Int) throws(DiskFailure) -> [UInt8] {
    try fill(maxBytes) { buffer, count, done in pread(descriptor, buffer, count, off_t(offset + done)) }
  }

  /// - Parameter next: reads more bytes; its last argument is the number of bytes read so far.
  private func fill(
    _ maxBytes: Int, _ next: (UnsafeMutablePointer<UInt8>, Int, Int) -> Int
  ) throws(DiskFailure) -> [UInt8] {
    var failure: DiskFailure?
    let bytes = [UInt8](unsafeUninitializedCapacity: maxBytes) { buffer, count in
      while count < maxBytes {
        let got = next(buffer.baseAddress! + count, maxBytes - count, count)
        if got > 0 {
          count += got
        } else if got == 0 {
          return
        } else if errno != EINTR {
          failure = Self.failure("read", path)
          return
        }
      }
    }
    if let failure { throw failure }
    return bytes
  }

  private static func failure(_ operation: String, _ path: String) -> DiskFailure {
    DiskFailure(operation: operation, path: path, code: errno == 0 ? EIO : errno)
  }
}

// A separate name, because the method above hides `read`.
private func readFile(_ descriptor: Int32, _ buffer: UnsafeMutablePointer<UInt8>, _ count: Int) -> Int {
  read(descriptor, buffer, count)
}
