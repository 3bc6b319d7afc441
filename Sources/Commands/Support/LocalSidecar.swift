import FoundationEssentials
import Glibc
import HostSupport

/// The sidecar that commands ask when none is named.
enum LocalSidecar {
  /// What a port does with a request in plain HTTP.
  enum Port {
    case closed
    case plain
    /// A server with TLS closes the connection, or sends an alert.
    case secure
    /// A server that stands still may have TLS or not.
    case silent
  }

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
    if connected(to: port) != nil {
      guard !hasTLS, let other = hasSocket ? socket : socketOfMember, probe(port) != .plain else { return address }
      return "unix:\(other)"
    }
    if hasSocket { return "unix:\(socket)" }
    if let near = onlyNearSocket { return "unix:\(near)" }
    return access(settingsFile, F_OK) == 0 ? "unix:\(socket)" : address
  }

  static var isPackageInstalled: Bool { hasSocket || mayExist(settingsFile) }

  /// The data folders of services that were started in the working directory without `--data-dir`.
  static var nearFolders: [String] {
    let names = (try? FileManager.default.contentsOfDirectory(atPath: ".")) ?? []
    return names.filter { $0.hasSuffix(".etcd") || $0 == "sidecar" }
  }

  static var onlyNearSocket: String? {
    let sockets = nearFolders.map { "\($0)/api.sock" }.filter(accepts)
    return sockets.count == 1 ? sockets[0] : nil
  }

  /// The same for etcd's API: the port if it is usable, and otherwise the package's socket if there is one.
  static func findStore(hasTLS: Bool) -> String {
    guard !hasTLS else { return "https://\(storeAddress)" }
    guard mayExist(etcdSocket), [.closed, .secure].contains(probe(storePort)) else { return storeAddress }
    return "unix://\(etcdSocket)"
  }

  /// Whether a command with or without TLS can use what listens at etcd's usual address. Throws if that does not tell.
  static func isStoreListening(hasTLS: Bool) throws(CommandFailure) -> Bool {
    guard !hasTLS else { return connected(to: storePort) != nil }
    switch probe(storePort) {
    case .plain: return true
    case .closed, .secure: return false
    case .silent: throw CommandFailure("the server at \(storeAddress) does not answer", code: .unavailable)
    }
  }

  /// Whether a program listens on this Unix socket.
  static func accepts(path: String) -> Bool { (try? LocalSocket.connected(to: path).descriptor) != nil }

  /// Also true for users who may not look into its folder, so that they learn that permission is missing.
  private static func mayExist(_ path: String) -> Bool { access(path, F_OK) == 0 || errno == EACCES }
  static var hasSocket: Bool { mayExist(socket) }

  /// The folders of the members that `cluster init` has made in the working directory.
  static var memberFolders: [String] {
    let machines = (try? FileManager.default.contentsOfDirectory(atPath: "cluster")) ?? []
    // An attached sidecar may have a role.
    return machines.sorted().map { "cluster/\($0)" }.filter { access("\($0)/leasehold.yaml", F_OK) == 0 }
  }

  private static var socketOfMember: String? { memberFolders.map { "\($0)/api.sock" }.first(where: accepts) }

  static func probe(_ number: UInt16) -> Port {
    guard let port = connected(to: number) else { return .closed }
    do {
      try port.send(Array("GET /v1/status HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n".utf8))
      return try port.receive(patienceSeconds: probePatienceSeconds).starts(with: "HTTP/".utf8) ? .plain : .secure
    } catch {
      return error.code == EAGAIN ? .silent : .secure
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
