import FoundationEssentials
import Primitives

/// Base64 for keys that are not text, and for tokens. Output is URL-safe and unpadded (RFC 4648 §5), as `?key64=`
/// expects.
package enum Base64 {
  private static let padding = UInt8(ascii: "=")
  private static let (plus, slash) = (UInt8(ascii: "+"), UInt8(ascii: "/"))
  private static let (minus, underscore) = (UInt8(ascii: "-"), UInt8(ascii: "_"))

  package static func text(of bytes: Bytes) -> String {
    let letters = padded(bytes).utf8.prefix { $0 != padding }
    return String(decoding: letters.map { $0 == plus ? minus : $0 == slash ? underscore : $0 }, as: UTF8.self)
  }

  /// The form of headers (§4): with `+` and `/`, padded.
  package static func padded(_ bytes: Bytes) -> String { Data(bytes.array).base64EncodedString() }

  /// Accepts both alphabets (§4 and the URL-safe §5), padded or not; nil for anything else.
  package static func bytes(of text: some StringProtocol) -> Bytes? {
    let letters = text.utf8.prefix { $0 != padding }.map { $0 == minus ? plus : $0 == underscore ? slash : $0 }
    guard text.utf8.dropFirst(letters.count).allSatisfy({ $0 == padding }) else { return nil }
    let whole = letters + repeatElement(padding, count: (4 - letters.count % 4) % 4)
    return Data(base64Encoded: Data(whole)).map { Bytes($0) }
  }

  /// Accepts only the alphabet that `text` writes, without padding, as tokens require (RFC 7515, §2).
  package static func bytes(ofExactly text: some StringProtocol) -> Bytes? {
    text.utf8.contains { "+/=".utf8.contains($0) } ? nil : bytes(of: text)
  }
}
