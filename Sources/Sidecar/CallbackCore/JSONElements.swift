import Primitives

/// Finds the strings and objects of a list that arrives in parts: a JSON array, or one value on each line.
package struct JSONElements: Sendable {
  package enum Failure: Error, Hashable, Sendable {
    case notAList
    case tooLong
    case cutOff
  }

  private enum Place {
    case between
    case inObject
    case inText
    case afterBackslash
  }

  /// It includes what stands before the element, so that endless space ends too.
  package static let maxElementBytes = Limits.maxEventLineBytes
  private static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]
  /// Go writes `null` for an empty list.
  private static let framings = ["", "[]", "null"].map { Array($0.utf8) }

  private var place = Place.between
  private var depth = 0
  private var element: [UInt8] = []
  private var bytesSinceElement = 0
  /// All that has stood outside of the elements, but for space and commas.
  private var framing: [UInt8] = []

  package init() {}

  package mutating func take(_ bytes: [UInt8], into elements: inout [[UInt8]]) throws(Failure) {
    for byte in bytes {
      bytesSinceElement += 1
      guard bytesSinceElement <= Self.maxElementBytes else { throw .tooLong }
      if place == .between, byte != UInt8(ascii: "{"), byte != UInt8(ascii: "\"") {
        try takeFraming(byte)
        continue
      }
      element.append(byte)
      advance(over: byte)
      guard place == .inObject, depth == 0 else { continue }
      elements.append(element)
      element.removeAll(keepingCapacity: true)
      bytesSinceElement = 0
      place = .between
    }
  }

  package func finish() throws(Failure) {
    guard place == .between, Self.framings.contains(framing) else { throw .cutOff }
  }

  private mutating func takeFraming(_ byte: UInt8) throws(Failure) {
    if " \t\r\n,".utf8.contains(byte) || Self.byteOrderMark.contains(byte) { return }
    framing.append(byte)
    guard Self.framings.contains(where: { $0.starts(with: framing) }) else { throw .notAList }
  }

  private mutating func advance(over byte: UInt8) {
    switch (place, byte) {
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
