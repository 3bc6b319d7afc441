import Glibc
import LogStorage

/// A directory that is removed after the test. It is created in $TMPDIR, whose owner cleans up after a crashed test.
package final class TemporaryDirectory: Sendable {
  package let path: String

  package init() {
    let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
    var template = Array("\(parent)/leasehold-test-XXXXXX".utf8CString)
    guard let made = mkdtemp(&template) else { preconditionFailure("no temporary directory") }
    path = String(cString: made)
  }

  deinit { Self.remove(path) }

  package func file(_ name: String) -> String { "\(path)/\(name)" }

  private static func remove(_ path: String) {
    if unlink(path) == 0 { return }
    for name in (try? POSIXDisk().list(path)) ?? [] { remove("\(path)/\(name)") }
    rmdir(path)
  }

  /// The permission bits of a file or directory; 0 when it does not exist.
  package static func mode(of path: String) -> UInt32 {
    var status = stat()
    return stat(path, &status) == 0 ? status.st_mode & 0o777 : 0
  }

  package static func read(_ path: String) throws -> [UInt8] {
    let file = try POSIXDisk().open(path, create: false)
    defer { file.close() }
    return try file.readAll()
  }

  package static func write(_ bytes: [UInt8], to path: String) throws {
    let file = try POSIXDisk().open(path, create: true)
    defer { file.close() }
    try bytes.withUnsafeBytes { try file.write($0, at: 0) }
  }
}
