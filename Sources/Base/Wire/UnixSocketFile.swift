import Glibc

/// The file of a listening Unix socket.
package enum UnixSocketFile {
  /// The size of `sockaddr_un.sun_path` without the terminating zero.
  package static let maxPathBytes = 107

  /// Checks that a socket can be created at `path`: there is no file, or only a stale socket whose process is gone.
  package static func checkFree(_ path: String) throws(WireError) {
    guard path.utf8.count <= maxPathBytes else { throw .socketPathTooLong(path, maxBytes: maxPathBytes) }
    var status = stat()
    guard lstat(path, &status) == 0 else {
      let code = errno
      guard code == ENOENT else { throw .cannotListen(path, reason: describe(code)) }
      return
    }
    guard status.st_mode & S_IFMT == S_IFSOCK else { throw .notASocket(path) }
    if isAnswered(path) { throw .addressInUse(path) }
  }

  /// Whether a process listens on the socket. Only a refused connection proves that none does.
  private static func isAnswered(_ path: String) -> Bool {
    let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_NONBLOCK.rawValue), 0)
    guard descriptor >= 0 else { return true }
    defer { close(descriptor) }
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
    let result = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
    return result == 0 || errno != ECONNREFUSED
  }

  /// A name next to `path` under which the socket is created before it is renamed. The final path thus never shows a
  /// socket with the wrong mode, and a stale file is replaced without a gap.
  package static func temporaryPath(beside path: String) -> String {
    let directory = path.lastIndex(of: "/").map { String(path[...$0]) } ?? ""
    return directory + ".\(getpid()).\(UInt16.random(in: 0...UInt16.max))"
  }

  /// Sets the mode of the new socket and renames it.
  package static func publish(_ temporary: String, as path: String, mode: UInt16) throws(WireError) {
    guard chmod(temporary, mode_t(mode)) == 0, rename(temporary, path) == 0 else {
      let code = errno
      unlink(temporary)
      throw failure(code, at: path)
    }
  }

  /// Like `publish`, for a path that another process may take at this very moment. Unlike a rename, a link replaces nothing.
  static func publishUnlessTaken(_ temporary: String, as path: String, mode: UInt16) throws(WireError) {
    defer { unlink(temporary) }
    if chmod(temporary, mode_t(mode)) == 0, link(temporary, path) == 0 { return }
    // There is a stale socket, or the file system has no links.
    try checkFree(path)
    try publish(temporary, as: path, mode: mode)
  }

  static func failure(_ code: Int32, at address: String) -> WireError {
    code == ENOSPC || code == EDQUOT ? .noRoom(address) : .cannotListen(address, reason: describe(code))
  }

  static func remove(_ path: String) { unlink(path) }

  static func describe(_ code: Int32) -> String { String(cString: strerror(code)) }
}
