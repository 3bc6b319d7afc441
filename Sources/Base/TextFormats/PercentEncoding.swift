/// Percent-encoding of RFC 3986.
package enum PercentEncoding {
  private static let digits = Array("0123456789ABCDEF".utf8)

  /// Encodes everything but `A`–`Z`, `a`–`z`, `0`–`9`, `-`, `.`, `_` and `~`, as S3 signs it.
  package static func encoded(_ text: some Sequence<UInt8>, keepsSlashes: Bool = false) -> String {
    encoded(text) { byte in
      switch byte {
      case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
        UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
        UInt8(ascii: "~"):
        true
      default: keepsSlashes && byte == UInt8(ascii: "/")
      }
    }
  }

  package static func encoded(_ text: some Sequence<UInt8>, keeping isKept: (UInt8) -> Bool) -> String {
    String(
      decoding: text.flatMap { isKept($0) ? [$0] : [UInt8(ascii: "%"), digits[Int($0 >> 4)], digits[Int($0 & 15)]] },
      as: UTF8.self)
  }

  /// Nil if a `%` is not followed by two hex digits, unless such a `%` is kept.
  package static func decoded(_ text: ArraySlice<UInt8>, keepsBrokenEscapes: Bool = false) -> [UInt8]? {
    guard text.contains(UInt8(ascii: "%")) else { return Array(text) }
    var decoded: [UInt8] = []
    decoded.reserveCapacity(text.count)
    var index = text.startIndex
    while index < text.endIndex {
      let isEscape = text[index] == UInt8(ascii: "%")
      if isEscape, index + 2 < text.endIndex, let high = hexValue(text[index + 1]), let low = hexValue(text[index + 2])
      {
        decoded.append(high << 4 | low)
        index += 3
        continue
      }
      guard !isEscape || keepsBrokenEscapes else { return nil }
      decoded.append(text[index])
      index += 1
    }
    return decoded
  }

  package static func hexValue(_ digit: UInt8) -> UInt8? {
    switch digit {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
    case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
    default: nil
    }
  }
}
