import Primitives

/// Base64 for keys that are not text, and for tokens. Output is URL-safe and unpadded (RFC 4648 §5), as `?key64=`
/// expects.
package enum Base64 {
  private static let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)

  package static func text(of bytes: Bytes) -> String {
    var text: [UInt8] = []
    var index = 0
    while index < bytes.count {
      let rest = bytes.count - index
      let group =
        UInt32(bytes[index]) << 16 | (rest > 1 ? UInt32(bytes[index + 1]) << 8 : 0)
        | (rest > 2 ? UInt32(bytes[index + 2]) : 0)
      for place in 0...min(rest, 3) { text.append(alphabet[Int(group >> UInt32(18 - 6 * place)) & 63]) }
      index += 3
    }
    return String(decoding: text, as: UTF8.self)
  }

  /// The form of headers (§4): with `+` and `/`, padded.
  package static func padded(_ bytes: Bytes) -> String {
    let text = text(of: bytes).replacing("-", with: "+").replacing("_", with: "/")
    return text + String(repeating: "=", count: (4 - text.utf8.count % 4) % 4)
  }

  /// Accepts both alphabets (§4 and the URL-safe §5), padded or not; nil for anything else.
  package static func bytes(of text: some StringProtocol) -> Bytes? {
    var result: [UInt8] = []
    var bits: UInt32 = 0
    var bitCount = 0
    var isPadding = false
    for byte in text.utf8 {
      if byte == UInt8(ascii: "=") {
        isPadding = true
        continue
      }
      guard !isPadding, let value = value(of: byte) else { return nil }
      bits = (bits << 6 | value) & 0xffff
      bitCount += 6
      if bitCount >= 8 {
        bitCount -= 8
        result.append(UInt8(truncatingIfNeeded: bits >> UInt32(bitCount)))
      }
    }
    guard bitCount < 6 else { return nil }
    return Bytes(result)
  }

  /// Accepts only the alphabet that `text` writes, without padding, as tokens require (RFC 7515, §2).
  package static func bytes(ofExactly text: some StringProtocol) -> Bytes? {
    text.utf8.contains { "+/=".utf8.contains($0) } ? nil : bytes(of: text)
  }

  private static func value(of byte: UInt8) -> UInt32? {
    switch byte {
    case UInt8(ascii: "A")...UInt8(ascii: "Z"): UInt32(byte - UInt8(ascii: "A"))
    case UInt8(ascii: "a")...UInt8(ascii: "z"): UInt32(byte - UInt8(ascii: "a")) + 26
    case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(byte - UInt8(ascii: "0")) + 52
    case UInt8(ascii: "+"), UInt8(ascii: "-"): 62
    case UInt8(ascii: "/"), UInt8(ascii: "_"): 63
    default: nil
    }
  }
}
