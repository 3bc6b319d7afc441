import Primitives

/// A request of ccache to its storage helper, in version 1 of ccache's protocol. Both are on the same machine, so
/// integers have its byte order.
package enum StorageRequest: Hashable, Sendable {
  case get(Bytes)
  /// The value follows. If `overwrites` is false, a blob that is already stored may stay as it is.
  case put(Bytes, overwrites: Bool, valueBytes: UInt64)
  case remove(Bytes)
  case stop
  case info
  case exists(Bytes)

  package struct UnknownCode: Error, Hashable, Sendable, CustomStringConvertible {
    package var code: UInt8

    package var description: String { "a request with the unknown code \(code)" }
  }

  private enum Code: UInt8 { case get, put, remove, stop, info, exists }

  /// The longest request: a code, a key with its length, flags, and the value's length.
  package static let maxBytes = 1 + 1 + 255 + 1 + 8

  /// Reads the request at the beginning of `bytes`, and returns it with its length, without the value. Returns nil if
  /// more bytes are needed.
  package static func read(_ bytes: UnsafeRawBufferPointer) throws(UnknownCode) -> (StorageRequest, byteCount: Int)? {
    guard let first = bytes.first else { return nil }
    guard let code = Code(rawValue: first) else { throw UnknownCode(code: first) }
    switch code {
    case .stop: return (.stop, 1)
    case .info: return (.info, 1)
    case .get, .put, .remove, .exists: break
    }
    guard bytes.count >= 2 else { return nil }
    let keyEnd = 2 + Int(bytes[1])
    guard bytes.count >= keyEnd else { return nil }
    let key = Bytes(bytes[2..<keyEnd])
    switch code {
    case .get: return (.get(key), keyEnd)
    case .remove: return (.remove(key), keyEnd)
    case .exists: return (.exists(key), keyEnd)
    case .put, .stop, .info:
      let end = keyEnd + 1 + MemoryLayout<UInt64>.size
      guard bytes.count >= end else { return nil }
      let valueBytes = bytes.loadUnaligned(fromByteOffset: keyEnd + 1, as: UInt64.self)
      return (.put(key, overwrites: bytes[keyEnd] & 1 != 0, valueBytes: valueBytes), end)
    }
  }
}

/// The helper's side of the protocol, as bytes.
package enum StorageReply {
  /// The version, and the three capabilities: get, put and remove; info; exists.
  package static let greeting: [UInt8] = [1, 3, 0, 1, 2]
  package static let done: [UInt8] = [0]
  /// There is no such blob, or nothing was stored or removed.
  package static let nothing: [UInt8] = [1]

  /// The bytes before the value of a `get`.
  package static let valueHeadBytes = 1 + MemoryLayout<UInt64>.size

  private static let maxTexts = 255
  private static let maxTextBytes = 255

  package static func writeValueHead(_ valueBytes: UInt64, to buffer: UnsafeMutableRawBufferPointer) {
    buffer[0] = 0
    buffer.storeBytes(of: valueBytes, toByteOffset: 1, as: UInt64.self)
  }

  package static func exists(_ exists: Bool) -> [UInt8] { [0, exists ? 1 : 0] }

  package static func failure(_ reason: String) -> [UInt8] { [2] + message(reason) }

  package static func info(identity: String, diagnostics: [String]) -> [UInt8] {
    let shown = diagnostics.prefix(maxTexts)
    return message(identity) + [UInt8(shown.count)] + shown.flatMap(message)
  }

  /// A text with its length. A longer one is cut between two characters.
  private static func message(_ text: String) -> [UInt8] {
    var kept = text[...]
    while kept.utf8.count > maxTextBytes { kept.removeLast() }
    return [UInt8(kept.utf8.count)] + kept.utf8
  }
}

/// Names blobs like ccache's own HTTP storage: two hex digits, a slash, and the other digits. The name is the blob's
/// path in the cache's folder, and its key at the sidecar.
package enum BlobName {
  /// ccache's keys have 20 bytes. A file's name has at most 255 characters.
  package static let keyBytes = 2...128

  private static let digits = Array("0123456789abcdef".utf8)

  /// Nil if the key is too short or too long.
  package static func of(_ key: Bytes) -> String? {
    guard keyBytes.contains(key.count) else { return nil }
    return String(unsafeUninitializedCapacity: 2 * key.count + 1) { text in
      var end = 0
      for byte in key.array {
        text[end] = digits[Int(byte >> 4)]
        text[end + 1] = digits[Int(byte & 15)]
        end += 2
        if end == 2 {
          text[end] = UInt8(ascii: "/")
          end += 1
        }
      }
      return end
    }
  }
}
