import Primitives
import TextFormats

/// Decodes the escapes with which programs log bytes that would break a line.
enum LogEscapes {
  /// nginx writes `\x22`; Apache also `\"` and `\n`; JSON also `\u0022` and `\/`. Anything else is left unchanged.
  static func withoutBackslashes(_ text: Span<UInt8>, _ range: Range<Int>) -> [UInt8] {
    undoAll(UInt8(ascii: "\\"), text, range, undo)
  }

  /// HAProxy writes `#22` for a quote and `#23` for the `#` itself.
  static func withoutHashes(_ text: Span<UInt8>, _ range: Range<Int>) -> [UInt8] {
    undoAll(UInt8(ascii: "#"), text, range) { text, range, plain in
      guard let byte = hex(text, range.lowerBound, digits: 2, range) else { return nil }
      plain.append(UInt8(byte))
      return 2
    }
  }

  /// `undo` gets the text after the byte that begins an escape, and returns how many bytes of it belong to the escape.
  private static func undoAll(
    _ first: UInt8, _ text: Span<UInt8>, _ range: Range<Int>,
    _ undo: (Span<UInt8>, Range<Int>, inout [UInt8]) -> Int?
  ) -> [UInt8] {
    var escape = min(text.firstPlace(of: first, from: range.lowerBound) ?? range.upperBound, range.upperBound)
    var plain = text.copy(range.lowerBound..<escape)
    while escape < range.upperBound {
      var place = escape + 1
      if let length = undo(text, place..<range.upperBound, &plain) { place += length } else { plain.append(first) }
      escape = min(text.firstPlace(of: first, from: place) ?? range.upperBound, range.upperBound)
      text.extracting(place..<escape).withUnsafeBufferPointer { plain.append(contentsOf: $0) }
    }
    return plain
  }

  /// Decodes the text after a backslash. Returns how many bytes of it belong to the escape.
  private static func undo(_ text: Span<UInt8>, _ range: Range<Int>, into plain: inout [UInt8]) -> Int? {
    guard let start = range.first else { return nil }
    switch text[start] {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): plain.append(text[start])
    case UInt8(ascii: "b"): plain.append(0x08)
    case UInt8(ascii: "t"): plain.append(0x09)
    case UInt8(ascii: "n"): plain.append(0x0a)
    case UInt8(ascii: "v"): plain.append(0x0b)
    case UInt8(ascii: "f"): plain.append(0x0c)
    case UInt8(ascii: "r"): plain.append(0x0d)
    case UInt8(ascii: "x"):
      guard let byte = hex(text, start + 1, digits: 2, range) else { return nil }
      plain.append(UInt8(byte))
      return 3
    case UInt8(ascii: "u"): return undoUnicode(text, range, into: &plain)
    default: return nil
    }
    return 1
  }

  /// Decodes `u0026`, or a pair like `ud83d\ude00`.
  private static func undoUnicode(_ text: Span<UInt8>, _ range: Range<Int>, into plain: inout [UInt8]) -> Int? {
    let start = range.lowerBound
    guard let first = hex(text, start + 1, digits: 4, range) else { return nil }
    if let scalar = Unicode.Scalar(first) {
      plain += String(Character(scalar)).utf8
      return 5
    }
    guard text.hasText("\\u", at: start + 5), let second = hex(text, start + 7, digits: 4, range),
      (0xd800..<0xdc00).contains(first), (0xdc00..<0xe000).contains(second),
      let scalar = Unicode.Scalar(0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00))
    else { return nil }
    plain += String(Character(scalar)).utf8
    return 11
  }

  private static func hex(_ text: Span<UInt8>, _ start: Int, digits: Int, _ range: Range<Int>) -> UInt32? {
    guard start + digits <= range.upperBound else { return nil }
    var value: UInt32 = 0
    for place in start..<start + digits {
      guard let digit = PercentEncoding.hexValue(text[place]) else { return nil }
      value = value << 4 | UInt32(digit)
    }
    return value
  }
}
