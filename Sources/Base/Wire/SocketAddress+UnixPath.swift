import Glibc
import NIOCore

extension SocketAddress {
  /// The address of a Unix socket, up to the system's limit. NIO's own initializer refuses the longest paths.
  package static func unixSocket(path: String) throws -> SocketAddress {
    guard path.utf8.count <= UnixSocketFile.maxPathBytes else { throw SocketAddressError.unixDomainSocketPathTooLong }
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
    return SocketAddress(address)
  }
}

extension UnixSocketFile {
  /// A path short enough for a socket address, for a file that is about to be created. It is the file's own path, or
  /// one that leads through an open descriptor of its folder.
  struct ReachablePath {
    let path: String
    private let folder: Int32?

    init(_ file: String) throws(WireError) {
      guard file.utf8.count > maxPathBytes, let slash = file.lastIndex(of: "/") else {
        (path, folder) = (file, nil)
        return
      }
      let descriptor = open(String(file[...slash]), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
      guard descriptor >= 0 else { throw .cannotListen(file, reason: describe(errno)) }
      (path, folder) = ("/proc/self/fd/\(descriptor)" + file[slash...], descriptor)
    }

    func close() {
      guard let folder else { return }
      _ = Glibc.close(folder)
    }
  }
}
