import Glibc
import Primitives

/// File operations for this target.
enum Files {
  static let maxFileBytes = 16 * 1024 * 1024

  static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

  static func read(_ path: String) throws(PKIError) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else {
      throw errno == ENOENT ? .missingFile(path) : .cannotRead(path: path, reason: reason())
    }
    defer { _ = close(descriptor) }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 65_536)
    while true {
      let count = readSome(descriptor, &buffer, buffer.count)
      if count == 0 { return bytes }
      if count < 0 {
        if errno == EINTR { continue }
        throw .cannotRead(path: path, reason: reason())
      }
      bytes += buffer[..<count]
      guard bytes.count <= maxFileBytes else { throw .cannotRead(path: path, reason: "it is too large") }
    }
  }

  /// Reads PEM and removes byte-order marks, because libcrypto skips a certificate or a revocation list that follows
  /// one. Joined files may also contain them in the middle. A file in DER is returned as it is.
  static func readPEM(_ path: String) throws(PKIError) -> [UInt8] {
    let bytes = try read(path)
    guard !isDER(bytes) else { return bytes }
    let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map(UTF8Text.withoutMark)
    // Nobody reads the text around the blocks, and `openssl pkcs12` writes it in Latin-1.
    if !lines.contains(where: { $0.starts(with: "-----BEGIN".utf8) }) {
      do throws(UTF8Text.Failure) { _ = try UTF8Text.read(bytes) } catch {
        throw .malformed(source: path, reason: "\(error), in the format PEM")
      }
    }
    return Array(lines.joined(separator: [0x0a]))
  }

  /// Whether the bytes begin like a certificate or a revocation list in DER: with a sequence of 128 bytes or more. No
  /// text begins like that.
  static func isDER(_ bytes: [UInt8]) -> Bool { bytes.count > 1 && bytes[0] == 0x30 && bytes[1] >= 0x80 }

  /// Creates a file; fails if it exists.
  static func create(_ path: String, _ bytes: [UInt8], mode: mode_t) throws(PKIError) {
    let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
    guard descriptor >= 0 else {
      throw errno == EEXIST ? .alreadyExists(path) : .cannotWrite(path: path, reason: reason())
    }
    let failure = write(bytes, to: descriptor)
    _ = close(descriptor)
    if let failure {
      unlink(path)
      throw .cannotWrite(path: path, reason: failure)
    }
  }

  /// Replaces a file atomically.
  static func replace(_ path: String, _ bytes: [UInt8], mode: mode_t) throws(PKIError) {
    let temporary = "\(path).\(getpid()).tmp"
    unlink(temporary)
    try create(temporary, bytes, mode: mode)
    guard rename(temporary, path) == 0 else {
      let failure = reason()
      unlink(temporary)
      throw .cannotWrite(path: path, reason: failure)
    }
  }

  static func createDirectory(_ path: String) throws(PKIError) {
    if let slash = path.lastIndex(of: "/"), slash != path.startIndex {
      let parent = String(path[..<slash])
      if !exists(parent) { try createDirectory(parent) }
    }
    if mkdir(path, 0o700) != 0, errno != EEXIST { throw .cannotWrite(path: path, reason: reason()) }
  }

  static func names(in folder: String) throws(PKIError) -> [String] {
    guard let listing = opendir(folder) else { throw .cannotRead(path: folder, reason: reason()) }
    defer { closedir(listing) }
    var names: [String] = []
    while let entry = readdir(listing) {
      let name = withUnsafeBytes(of: &entry.pointee.d_name) { Array($0.prefix { $0 != 0 }) }
      names.append(String(decoding: name, as: UTF8.self))
    }
    return names
  }

  /// Runs `body` while no other process does so for this folder. A file system without such locks offers no protection.
  static func locking(_ folder: String, _ body: () throws(PKIError) -> Void) throws(PKIError) {
    let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .cannotRead(path: folder, reason: reason()) }
    defer { _ = close(descriptor) }
    while flock(descriptor, LOCK_EX) != 0, errno == EINTR {}
    try body()
  }

  static func remove(_ path: String) { unlink(path) }

  private static func write(_ bytes: [UInt8], to descriptor: Int32) -> String? {
    var done = 0
    while done < bytes.count {
      let count = bytes.withUnsafeBytes { writeSome(descriptor, $0.baseAddress! + done, bytes.count - done) }
      if count < 0 {
        if errno == EINTR { continue }
        return reason()
      }
      done += count
    }
    return fsync(descriptor) == 0 ? nil : reason()
  }

  private static func reason() -> String { String(cString: strerror(errno)) }
}

// The C functions, under names that the methods above do not hide.
private func readSome(_ descriptor: Int32, _ buffer: UnsafeMutableRawPointer, _ count: Int) -> Int {
  read(descriptor, buffer, count)
}
private func writeSome(_ descriptor: Int32, _ bytes: UnsafeRawPointer, _ count: Int) -> Int {
  write(descriptor, bytes, count)
}

/// Seconds since 1970 on the system's clock.
package func currentUnixSeconds() -> Int64 { Int64(time(nil)) }
