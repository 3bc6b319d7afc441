import ArgumentParser
import CommandSupport
import Glibc

package struct FreePortCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "free-port", abstract: "Print an unused TCP port of the loopback.", shouldDisplay: false)

  package init() {}

  package func run() throws {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    defer { close(descriptor) }
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
    var length = socklen_t(MemoryLayout<sockaddr_in>.size)
    let failed = withUnsafeMutablePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(descriptor, $0, length) != 0 || getsockname(descriptor, $0, &length) != 0
      }
    }
    guard !failed else { throw CommandFailure("no free port: \(String(cString: strerror(errno)))") }
    print(UInt16(bigEndian: address.sin_port))
  }
}
