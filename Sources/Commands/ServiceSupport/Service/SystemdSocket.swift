import Glibc
import LeaseholdSettings

/// The socket on which systemd receives a service's messages.
package struct SystemdSocket: Sendable {
  /// The bytes of `sun_path`.
  package let name: [UInt8]

  package init(name: [UInt8]) {
    self.name = name
  }

  /// Returns nil, or why the message cannot be sent. Waits while systemd is busy.
  package func send(_ message: SystemdMessage) -> String? {
    let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { return String(cString: strerror(errno)) }
    defer { close(descriptor) }
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
    // The length is part of an abstract socket's name.
    let length = socklen_t(MemoryLayout.offset(of: \sockaddr_un.sun_path)! + name.count)
    let bytes = Array(message.text.utf8)
    while true {
      let sent = withUnsafePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
          sendto(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL), $0, length)
        }
      }
      if sent >= 0 { return nil }
      if errno != EINTR { return String(cString: strerror(errno)) }
    }
  }
}
