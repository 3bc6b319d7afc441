import CLinux
import Glibc

/// A blocking Unix socket. A name that begins with a zero byte has no file, and ends with its listener.
package struct LocalSocket: ~Copyable {
  package let descriptor: Int32

  /// Closes the descriptor in the end.
  package init(descriptor: Int32) { self.descriptor = descriptor }

  deinit { close(descriptor) }

  /// The caller has to close it.
  package consuming func takeDescriptor() -> Int32 {
    let taken = descriptor
    discard self
    return taken
  }

  package static func connected(to name: String) throws(SystemError) -> LocalSocket { try open(name, by: connect) }

  /// Throws EADDRINUSE if the name is taken.
  package static func listening(at name: String) throws(SystemError) -> LocalSocket {
    let socket = try open(name, by: bind)
    guard listen(socket.descriptor, SOMAXCONN) == 0 else { throw SystemError() }
    return socket
  }

  private static func open(_ name: String, by call: (Int32, UnsafePointer<sockaddr>?, socklen_t) -> Int32)
    throws(SystemError) -> LocalSocket
  {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    guard name.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else { throw SystemError(ENAMETOOLONG) }
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name.utf8) }
    let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { throw SystemError() }
    let opened = LocalSocket(descriptor: descriptor)
    let result = withUnsafePointer(to: address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        call(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
    guard result == 0 else { throw SystemError() }
    return opened
  }

  /// Anybody can take or reach a name without a file.
  package var isWithOwnUser: Bool { leasehold_peer_user(descriptor) == geteuid() }

  /// Nil if nobody has connected within this time.
  package func accept(withinMilliseconds time: Int32) -> LocalSocket? {
    var waiting = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    guard poll(&waiting, 1, time) > 0 else { return nil }
    let accepted = Glibc.accept(descriptor, nil, nil)
    return accepted < 0 ? nil : LocalSocket(descriptor: accepted)
  }

  /// Sends the only message in this direction.
  package func send(_ bytes: [UInt8]) throws(SystemError) {
    var sent = 0
    while sent < bytes.count {
      let count = bytes[sent...].withUnsafeBytes {
        Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
      }
      guard count >= 0 || errno == EINTR else { throw SystemError() }
      sent += max(0, count)
    }
    shutdown(descriptor, Int32(SHUT_WR))
  }

  /// Receives the only message in the other direction. It throws EAGAIN after a silence of this length.
  package func receive(patienceSeconds: Int) throws(SystemError) -> [UInt8] {
    var patience = timeval(tv_sec: patienceSeconds, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
    var bytes: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 64 << 10)
    while case let count = recv(descriptor, &chunk, chunk.count, 0), count != 0 {
      guard count > 0 || errno == EINTR else { throw SystemError() }
      bytes += chunk.prefix(max(0, count))
    }
    return bytes
  }
}
