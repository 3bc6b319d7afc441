import Glibc
import Primitives

/// Reads and replaces small files as a whole. A replaced file has either the old or the new content, even if the
/// process or the machine crashes.
package enum WholeFile {
  package struct Failure: Error, CustomStringConvertible {
    package var isAbsent: Bool
    package var reason: String

    package var description: String { reason }
  }

  /// Reads a text that a user has written, without its byte-order mark. Encodings other than UTF-8 are refused.
  package static func text(_ path: String, maxBytes: Int) throws(Failure) -> String {
    let bytes = try read(path, maxBytes: maxBytes).get()
    do throws(UTF8Text.Failure) { return try UTF8Text.read(bytes) } catch {
      throw Failure(isAbsent: false, reason: error.description)
    }
  }

  package static func read(_ path: String, maxBytes: Int) -> Result<[UInt8], Failure> {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return .failure(Failure(isAbsent: errno == ENOENT, reason: describe(errno))) }
    defer { close(descriptor) }
    // In chunks: most files are much smaller than their limit, and pipes have no size.
    var chunk = [UInt8](repeating: 0, count: min(chunkBytes, maxBytes + 1))
    var bytes: [UInt8] = []
    while bytes.count <= maxBytes {
      let got = chunk.withUnsafeMutableBytes { systemRead(descriptor, $0.baseAddress, $0.count) }
      if got < 0, errno == EINTR { continue }
      guard got >= 0 else { return .failure(Failure(isAbsent: false, reason: describe(errno))) }
      if got == 0 { return .success(bytes) }
      bytes += chunk[..<got]
    }
    return .failure(Failure(isAbsent: false, reason: "the file has more than \(maxBytes) bytes"))
  }

  private static let chunkBytes = 64 * 1024

  /// Returns a description of the error, or nil on success.
  package static func replace(_ path: String, with bytes: [UInt8]) -> String? {
    let draft = path + ".new"
    let descriptor = open(draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
    guard descriptor >= 0 else { return "\(draft): \(describe(errno))" }
    var written = 0
    while written < bytes.count {
      let count = bytes[written...].withUnsafeBytes { systemWrite(descriptor, $0.baseAddress, $0.count) }
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { break }
      written += count
    }
    guard written == bytes.count, fdatasync(descriptor) == 0 else {
      let reason = describe(errno)
      close(descriptor)
      unlink(draft)
      return "\(draft): \(reason)"
    }
    close(descriptor)
    guard rename(draft, path) == 0 else { return describe(errno) }
    return syncFolder(of: path)
  }

  package static func remove(_ path: String) -> String? {
    unlink(path) == 0 || errno == ENOENT ? nil : describe(errno)
  }

  /// Creates a folder for its owner alone, with the missing folders above it. Returns a description of the error, or
  /// nil if the folder exists.
  package static func makeFolder(_ path: String) -> String? {
    if mkdir(path, 0o700) == 0 { return nil }
    switch errno {
    case ENOENT:
      guard let slash = path.lastIndex(of: "/"), slash != path.startIndex else { return describe(ENOENT) }
      return makeFolder(String(path[..<slash])) ?? (mkdir(path, 0o700) == 0 || errno == EEXIST ? nil : describe(errno))
    case EEXIST:
      var status = stat()
      guard stat(path, &status) == 0 else { return describe(errno) }
      return status.st_mode & S_IFMT == S_IFDIR ? nil : "there is a file that is not a folder"
    case let code: return describe(code)
    }
  }

  private static func syncFolder(of path: String) -> String? {
    let slash = path.lastIndex(of: "/")
    let folder = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
    let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { return "\(folder): \(describe(errno))" }
    defer { close(descriptor) }
    // Some file systems cannot sync a folder; none of them reorders a rename.
    return fsync(descriptor) == 0 || errno == EINVAL ? nil : "\(folder): \(describe(errno))"
  }
}

private let systemRead = read
private let systemWrite = write
