import Primitives
import TextFormats

/// Decodes keys in URLs: percent-encoded UTF-8 in the path, or base64 (either alphabet, padding optional) in `?key64=`
/// for any other bytes.
package enum KeyEncoding {
  package enum Problem: Error, Hashable, Sendable, CustomStringConvertible {
    case empty
    /// Longer than `Limits.maxCacheKeyBytes` once decoded.
    case tooLong
    case badPercentEncoding
    case notUTF8
    case badBase64

    package var description: String {
      switch self {
      case .empty: "the key is empty: put it after the last / of the path, or in ?key64="
      case .tooLong: "the key is longer than \(Limits.maxCacheKeyBytes) bytes: use a digest of it"
      case .badPercentEncoding: "the key has a % that two hex digits do not follow: write %25 for a percent sign"
      case .notUTF8: "the key is not UTF-8: send it as ?key64= in base64"
      case .badBase64: "key64 is not base64"
      }
    }
  }

  package static func key(fromPath text: Substring) throws(Problem) -> Bytes {
    guard let bytes = PercentEncoding.decoded(Array(text.utf8)[...]) else { throw .badPercentEncoding }
    let key = try checked(Bytes(bytes))
    guard isUTF8(key) else { throw .notUTF8 }
    return key
  }

  package static func isUTF8(_ key: Bytes) -> Bool {
    key.array.allSatisfy { $0 < 0x80 } || key.text != nil
  }

  package static func key(fromBase64 text: String) throws(Problem) -> Bytes {
    // A + that is not percent-encoded arrives as a space.
    guard let key = Base64.bytes(of: String(text.map { $0 == " " ? "+" : $0 })) else { throw .badBase64 }
    return try checked(key)
  }

  /// Parses a key from a list of files, where `find .` puts `./` before it.
  package static func key(listed text: Bytes) throws(Problem) -> Bytes {
    guard text.hasPrefix(currentFolder) else { return try checked(text) }
    return try checked(Bytes(text.array.dropFirst().drop { $0 == UInt8(ascii: "/") }))
  }

  /// `x` for `./x`; nil for a key of any other form.
  package static func withoutDot(_ key: Bytes) -> Bytes? {
    key.hasPrefix(currentFolder) ? try? self.key(listed: key) : nil
  }

  /// `x` for `./x`, and `./x` for `x`. A server may mean one blob by both.
  package static func twin(of key: Bytes) -> Bytes? {
    key.hasPrefix(currentFolder) ? withoutDot(key) : currentFolder + key
  }

  package static let currentFolder: Bytes = "./"

  package static func checked(_ key: Bytes) throws(Problem) -> Bytes {
    guard !key.isEmpty else { throw .empty }
    guard key.count <= Limits.maxCacheKeyBytes else { throw .tooLong }
    return key
  }
}
