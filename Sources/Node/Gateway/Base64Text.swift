import Primitives
import TextFormats

/// Base64 inside a JSON string.
enum Base64Text {
  typealias Text = Slice<UnsafeBufferPointer<UInt8>>

  private static let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
  private static let padding = UInt8(ascii: "=")
  private static let notBase64: UInt8 = 64
  /// The six bits of each letter, for both the standard and the URL alphabet.
  private static let bits: [UInt8] = {
    var bits = [UInt8](repeating: notBase64, count: 256)
    for (index, letter) in letters.enumerated() { bits[Int(letter)] = UInt8(index) }
    return bits
  }()
  /// A valid JSON string that is not valid base64. The decoder refuses it for a byte field, but accepts it for a text
  /// field or an unknown one.
  private static let refused = Array(#""\u0021""#.utf8)

  /// The same bytes in the standard alphabet, padded and in quotes; nil if the text has that form already. Text that is
  /// not base64 becomes a string that the decoder refuses.
  static func tidied(_ text: Text) -> [UInt8]? {
    if isTidy(text) { return nil }
    guard var letters = unescaped(text) else { return refused }
    letters.removeAll { $0 == 0x0a || $0 == 0x0d }
    let paddingCount = letters.reversed().prefix { $0 == padding }.count
    letters.removeLast(paddingCount)
    let isForURLs = letters.contains { $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "_") }
    if isForURLs {
      guard !letters.contains(where: { $0 == UInt8(ascii: "+") || $0 == UInt8(ascii: "/") }) else { return refused }
      letters = letters.map { letter in
        switch letter {
        case UInt8(ascii: "-"): UInt8(ascii: "+")
        case UInt8(ascii: "_"): UInt8(ascii: "/")
        default: letter
        }
      }
    }
    let missing = (4 - letters.count % 4) % 4
    guard letters.allSatisfy({ bits[Int($0)] != notBase64 }), missing < 3 else { return refused }
    if paddingCount == 0, let last = letters.last {
      // Without padding, an ordinary word may look like base64. Most such words have unused bits that are not zero.
      guard bits[Int(last)] & (1 << (2 * UInt8(missing)) - 1) == 0 else { return refused }
    } else if paddingCount != missing {
      return refused
    }
    return [UInt8(ascii: "\"")] + letters + Array(repeating: padding, count: missing) + [UInt8(ascii: "\"")]
  }

  private static func isTidy(_ text: Text) -> Bool {
    guard text.count % 4 == 0 else { return false }
    let content = text.last == padding ? text.dropLast(text.dropLast().last == padding ? 2 : 1) : text
    return bits.withUnsafeBufferPointer { bits in
      for letter in content where bits[Int(letter)] == notBase64 { return false }
      return true
    }
  }

  static func quoted(_ bytes: [UInt8]) -> [UInt8] { Array("\"\(Base64.padded(Bytes(bytes)))\"".utf8) }

  /// A JSON string without its escapes. Nil if an escape is broken or stands for a non-ASCII character.
  static func unescaped(_ text: Text) -> [UInt8]? {
    var result: [UInt8] = []
    var rest = text
    while let byte = rest.popFirst() {
      guard byte == UInt8(ascii: "\\") else {
        result.append(byte)
        continue
      }
      switch rest.popFirst() {
      case UInt8(ascii: "u"):
        let digits = String(decoding: rest.prefix(4), as: UTF8.self)
        guard digits.utf8.count == 4, let value = UInt8(digits, radix: 16), value < 0x80 else { return nil }
        result.append(value)
        rest = rest.dropFirst(4)
      case UInt8(ascii: "n"): result.append(0x0a)
      case UInt8(ascii: "r"): result.append(0x0d)
      case let other? where other == UInt8(ascii: "/") || other == UInt8(ascii: "\\") || other == UInt8(ascii: "\""):
        result.append(other)
      default: return nil
      }
    }
    return result
  }
}
