import FoundationEssentials
import Glibc
import HostSupport

/// The sidecar that commands ask when none is named.
enum LocalSidecar {
  static let port: UInt16 = 7379
  static let address = "127.0.0.1:\(port)"
  private static let storePort: UInt16 = 2379
  static let storeAddress = "127.0.0.1:\(storePort)"
  /// The sockets of the installed package.
  static let folder = "/run/leasehold"
  static let settingsFile = "/etc/leasehold/leasehold.yaml"
  static let socket = "\(folder)/api.sock"
  static let eventSocket = "\(folder)/events.sock"
  static let etcdSocket = "\(folder)/etcd.sock"
  private static let probePatienceSeconds = 2

  /// The first that is there: the port, the package's socket, a service that was started in this folder without
  /// `--data-dir`, and a package whose service has stopped. A port with TLS gives way to the package's socket, or to
  /// that of a member in the folder `cluster`, unless the command has certificates.
  static func find(hasTLS: Bool = false) -> String {
    if let port = connected(to: port) {
      guard !hasTLS, let other = hasSocket ? socket : socketOfMember, refusesPlainHTTP(port) else { return address }
      return "unix:\(other)"
    }
    if hasSocket { return "unix:\(socket)" }
    let folders = (try? FileManager.default.contentsOfDirectory(atPath: ".")) ?? []
    let near = folders.filter { $0.hasSuffix(".etcd") || $0 == "sidecar" }.map { "\($0)/api.sock" }.filter(accepts)
    if near.count == 1 { return "unix:\(near[0])" }
    return access(settingsFile, F_OK) == 0 ? "unix:\(socket)" : address
  }

  /// Whether `find` has found nothing, and only returns the default.
  static var isAbsent: Bool { connected(to: port) == nil && find() == address }

  /// The same for etcd's API: the port if it is usable, and otherwise the package's socket if there is one.
  static func findStore(hasTLS: Bool) -> String {
    guard !hasTLS else { return "https://\(storeAddress)" }
    guard mayExist(etcdSocket), !isStoreListening(hasTLS: false) else { return storeAddress }
    return "unix://\(etcdSocket)"
  }

  /// Whether a command with or without TLS can use what listens at etcd's usual address.
  static func isStoreListening(hasTLS: Bool) -> Bool {
    guard let port = connected(to: storePort) else { return false }
    return hasTLS || !refusesPlainHTTP(port)
  }

  /// Whether a program listens on this Unix socket.
  private static func accepts(path: String) -> Bool { (try? LocalSocket.connected(to: path).descriptor) != nil }

  /// Also true for users who may not look into its folder, so that they learn that permission is missing.
  private static func mayExist(_ path: String) -> Bool { access(path, F_OK) == 0 || errno == EACCES }
  private static var hasSocket: Bool { mayExist(socket) }

  /// The socket of a running member that `cluster init` has made in the working directory.
  private static var socketOfMember: String? {
    let machines = (try? FileManager.default.contentsOfDirectory(atPath: "cluster")) ?? []
    // An attached sidecar may have a role.
    let members = machines.filter { access("cluster/\($0)/leasehold.yaml", F_OK) == 0 }
    return members.sorted().map { "cluster/\($0)/api.sock" }.first(where: accepts)
  }

  /// A server with TLS closes the connection, or sends an alert.
  private static func refusesPlainHTTP(_ port: borrowing LocalSocket) -> Bool {
    do {
      try port.send(Array("GET /v1/status HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n".utf8))
      return try port.receive(patienceSeconds: probePatienceSeconds).starts(with: "HTTP/".utf8) == false
    } catch {
      return error.code != EAGAIN
    }
  }

  private static func connected(to port: UInt16) -> LocalSocket? {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    let descriptor = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { return nil }
    let opened = LocalSocket(descriptor: descriptor)
    let isConnected = withUnsafePointer(to: address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
      }
    }
    guard isConnected else { return nil }
    return opened
  }
}
