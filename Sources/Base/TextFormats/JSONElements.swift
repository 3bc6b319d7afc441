import Primitives

/// Finds the elements of a list that arrives in parts: a JSON array, or one value on each line. It does not check them, so one
/// that is not valid costs no other.
package struct JSONElements: Sendable {
  package enum Failure: Error, Hashable, Sendable {
    case notAList
    case markup
    case notUTF8
    case tooLong
    case cutOff
  }

  private enum Place {
    case between
    case inObject
    case inText
    case afterBackslash
    /// A number, `null`, `true` or `false`.
    case inWord
  }

  /// It includes what stands before the element, so that endless space ends too.
  package static let maxElementBytes = Limits.maxEventLineBytes
  private static let firstByteOutsideOfUTF8: UInt8 = 0xf8
  private static let brackets = Array("[]".utf8)

  private var place = Place.between
  private var depth = 0
  private var element: [UInt8] = []
  private var bytesSinceElement = 0
  /// All that has stood outside of the elements, but for space and commas.
  private var framing: [UInt8] = []

  package init() {}

  package mutating func take(_ bytes: some Sequence<UInt8>, into elements: inout [[UInt8]]) throws(Failure) {
    for byte in bytes {
      bytesSinceElement += 1
      guard bytesSinceElement <= Self.maxElementBytes else { throw .tooLong }
      if place == .inWord, Self.isSeparator(byte) || byte == UInt8(ascii: "]") { endElement(into: &elements) }
      if place == .between, byte != UInt8(ascii: "{"), byte != UInt8(ascii: "\"") {
        guard "-0123456789ntf".utf8.contains(byte) else {
          try takeFraming(byte)
          continue
        }
        place = .inWord
      }
      element.append(byte)
      advance(over: byte)
      if place == .inObject, depth == 0 { endElement(into: &elements) }
    }
  }

  package mutating func finish(into elements: inout [[UInt8]]) throws(Failure) {
    if place == .inWord, framing.isEmpty { endElement(into: &elements) }
    guard place == .between, framing.isEmpty || framing == Self.brackets else { throw .cutOff }
  }

  private static func isSeparator(_ byte: UInt8) -> Bool { " \t\r\n,".utf8.contains(byte) }

  private mutating func endElement(into elements: inout [[UInt8]]) {
    elements.append(element)
    element.removeAll(keepingCapacity: true)
    bytesSinceElement = 0
    place = .between
  }

  private mutating func takeFraming(_ byte: UInt8) throws(Failure) {
    if Self.isSeparator(byte) || UTF8Text.mark.contains(byte) { return }
    guard byte != 0, byte < Self.firstByteOutsideOfUTF8 else { throw .notUTF8 }
    framing.append(byte)
    guard Self.brackets.starts(with: framing) else { throw byte == UInt8(ascii: "<") ? .markup : .notAList }
  }

  private mutating func advance(over byte: UInt8) {
    switch (place, byte) {
    case (.inWord, _): break
    case (.afterBackslash, _): place = .inText
    case (.inText, UInt8(ascii: "\\")): place = .afterBackslash
    case (.inText, UInt8(ascii: "\"")): place = .inObject
    case (.inText, _): break
    case (_, UInt8(ascii: "\"")): place = .inText
    case (_, UInt8(ascii: "{")):
      depth += 1
      place = .inObject
    case (_, UInt8(ascii: "}")): depth -= 1
    default: break
    }
  }
}
