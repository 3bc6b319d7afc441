import Glibc

/// The sidecar that commands ask when none is named.
enum LocalSidecar {
  static let port: UInt16 = 7379
  static let address = "127.0.0.1:\(port)"
  /// The API of the installed package.
  static let socket = "/run/leasehold/api.sock"

  /// The socket, if there is one and nothing listens on the port.
  static func find() -> String { hasSocket && !isListening ? "unix:\(socket)" : address }

  /// Also true for users who may not look into its folder, so that they learn that permission is missing.
  private static var hasSocket: Bool { access(socket, F_OK) == 0 || errno == EACCES }

  private static var isListening: Bool {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    return accepts(address, family: AF_INET)
  }

  /// Whether a connection to this `sockaddr` can be made.
  static func accepts<Address>(_ address: Address, family: Int32) -> Bool {
    let descriptor = Glibc.socket(family, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    return withUnsafePointer(to: address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(descriptor, $0, socklen_t(MemoryLayout<Address>.size)) == 0
      }
    }
  }
}
