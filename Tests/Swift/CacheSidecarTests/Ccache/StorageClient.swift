import Foundation
import Primitives

/// ccache's side of the protocol, byte by byte.
final class StorageClient {
  let descriptor: Int32

  /// Reads the greeting.
  init(_ path: String) throws {
    descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
    var time = timeval(tv_sec: 300, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
    let result = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
      }
    }
    guard result == 0, receive(5) == [1, 3, 0, 1, 2] else { throw POSIXError(.ECONNREFUSED) }
  }

  deinit { close(descriptor) }

  func send(_ bytes: [UInt8]) {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Foundation.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
      if count <= 0 { return }
      rest = rest.dropFirst(count)
    }
  }

  /// Fewer bytes if the connection has been closed.
  func receive(_ count: Int) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: count)
    var end = 0
    while end < count {
      let part = bytes.withUnsafeMutableBytes { recv(descriptor, $0.baseAddress! + end, count - end, 0) }
      if part <= 0 { break }
      end += part
    }
    return Array(bytes.prefix(end))
  }

  var isClosed: Bool { receive(1).isEmpty }

  static func key(_ code: UInt8, _ key: [UInt8]) -> [UInt8] { [code, UInt8(key.count)] + key }

  static func put(_ key: [UInt8], _ value: [UInt8], overwrites: Bool = true) -> [UInt8] {
    Self.key(1, key) + [overwrites ? 1 : 0] + withUnsafeBytes(of: UInt64(value.count)) { Array($0) } + value
  }

  func put(_ key: [UInt8], _ value: [UInt8], overwrites: Bool = true) -> UInt8? {
    send(Self.put(key, value, overwrites: overwrites))
    return receive(1).first
  }

  /// Nil if the helper has no such blob.
  func get(_ key: [UInt8]) -> [UInt8]? {
    send(Self.key(0, key))
    guard receive(1) == [0] else { return nil }
    return receive(Int(receive(8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }))
  }

  /// The message after a failed request.
  func failure() -> String? {
    guard receive(1) == [2], let count = receive(1).first else { return nil }
    return String(decoding: receive(Int(count)), as: UTF8.self)
  }
}
