import Primitives

/// An element of the XML that object stores send: names without prefixes, text, and children. Attributes are skipped.
/// Documents with a DTD are refused, so entities cannot be defined.
package struct XMLElement: Hashable, Sendable {
  package struct Fault: Error, Hashable, Sendable, CustomStringConvertible {
    package var description: String
  }

  package var name: String
  /// The text outside of the children.
  package var text: [UInt8] = []
  package var children: [XMLElement] = []

  package init(parsing document: [UInt8]) throws(Fault) {
    var reader = XMLReader(document)
    self = try reader.document()
  }

  init(name: String) { self.name = name }

  package func first(_ name: String) -> XMLElement? { children.first { $0.name == name } }

  /// The text of the first child with this name.
  package func string(_ name: String) -> String? { first(name).map { String(decoding: $0.text, as: UTF8.self) } }
}

private struct XMLReader {
  private static let maxDepth = 32

  private let bytes: [UInt8]
  private var place = 0

  init(_ bytes: [UInt8]) { self.bytes = bytes }

  private func fault(_ what: String) -> XMLElement.Fault {
    XMLElement.Fault(description: "not valid XML: \(what) at byte \(place)")
  }

  mutating func document() throws(XMLElement.Fault) -> XMLElement {
    place = UTF8Text.withoutMark(bytes[...]).startIndex
    var root: XMLElement?
    while true {
      skipSpace()
      guard place < bytes.count else { break }
      if try skipRemark() { continue }
      guard root == nil, takes("<") else { throw fault("something besides the root element") }
      root = try element(depth: 1)
    }
    guard let root else { throw fault("no element") }
    return root
  }

  /// Reads from the name on; `<` has been read.
  private mutating func element(depth: Int) throws(XMLElement.Fault) -> XMLElement {
    guard depth <= Self.maxDepth else { throw fault("too many levels") }
    let start = place
    let name = try self.name()
    var element = XMLElement(name: name)
    if try skipAttributes() { return element }
    while place < bytes.count {
      switch bytes[place] {
      case UInt8(ascii: "&"): try reference(into: &element.text)
      case UInt8(ascii: "<"):
        if takes("</") {
          guard try self.name() == name else { throw fault("</\(name)> is missing") }
          skipSpace()
          guard takes(">") else { throw fault("an end tag without >") }
          return element
        }
        if takes("<![CDATA[") {
          element.text += try through("]]>")
        } else if try !skipRemark() {
          place += 1
          element.children.append(try self.element(depth: depth + 1))
        }
      default:
        let end = bytes[place...].firstIndex { $0 == UInt8(ascii: "<") || $0 == UInt8(ascii: "&") } ?? bytes.count
        element.text += bytes[place..<end]
        place = end
      }
    }
    place = start
    throw fault("<\(name)> does not end")
  }

  /// Returns true for an element that ends at once (`<a/>`).
  private mutating func skipAttributes() throws(XMLElement.Fault) -> Bool {
    while place < bytes.count {
      switch bytes[place] {
      case UInt8(ascii: "\""), UInt8(ascii: "'"):
        let quote = bytes[place]
        guard let end = bytes[(place + 1)...].firstIndex(of: quote) else { throw fault("an unclosed quote") }
        place = end + 1
      case UInt8(ascii: ">"):
        place += 1
        return bytes[place - 2] == UInt8(ascii: "/")
      default: place += 1
      }
    }
    throw fault("a tag without >")
  }

  /// The name without its prefix.
  private mutating func name() throws(XMLElement.Fault) -> String {
    let start = place
    while place < bytes.count, !Self.isSpace(bytes[place]), !"/><&".utf8.contains(bytes[place]) { place += 1 }
    let name = bytes[start..<place]
    let local = name.lastIndex(of: UInt8(ascii: ":")).map { name[($0 + 1)...] } ?? name
    guard !local.isEmpty else { throw fault("a tag without a name") }
    return String(decoding: local, as: UTF8.self)
  }

  /// Skips a comment or a processing instruction. Returns false if there is none.
  private mutating func skipRemark() throws(XMLElement.Fault) -> Bool {
    if takes("<!--") {
      _ = try through("-->")
    } else if takes("<?") {
      _ = try through("?>")
    } else {
      guard !takes("<!") else { throw fault("an unsupported document type declaration") }
      return false
    }
    return true
  }

  /// `&amp;` and the like, and `&#10;`. Keys may contain characters that XML itself does not permit.
  private mutating func reference(into text: inout [UInt8]) throws(XMLElement.Fault) {
    place += 1
    let name = String(decoding: try through(";"), as: UTF8.self)
    switch name {
    case "amp": text.append(UInt8(ascii: "&"))
    case "lt": text.append(UInt8(ascii: "<"))
    case "gt": text.append(UInt8(ascii: ">"))
    case "quot": text.append(UInt8(ascii: "\""))
    case "apos": text.append(UInt8(ascii: "'"))
    default:
      let number = name.hasPrefix("#x") ? UInt32(name.dropFirst(2), radix: 16) : UInt32(name.dropFirst())
      guard name.hasPrefix("#"), let scalar = number.flatMap(Unicode.Scalar.init) else {
        throw fault("the unknown reference &\(name.prefix(20));")
      }
      text += Array(String(Character(scalar)).utf8)
    }
  }

  /// Returns the bytes before `mark`, and continues behind it.
  private mutating func through(_ mark: StaticString) throws(XMLElement.Fault) -> ArraySlice<UInt8> {
    let start = place
    while place < bytes.count {
      if takes(mark) { return bytes[start..<place - mark.utf8CodeUnitCount] }
      place += 1
    }
    place = start
    throw fault("\(mark) is missing")
  }

  private mutating func takes(_ mark: StaticString) -> Bool {
    let count = mark.utf8CodeUnitCount
    guard place + count <= bytes.count else { return false }
    let expected = UnsafeBufferPointer(start: mark.utf8Start, count: count)
    for index in 0..<count where bytes[place + index] != expected[index] { return false }
    place += count
    return true
  }

  private mutating func skipSpace() {
    while place < bytes.count, Self.isSpace(bytes[place]) { place += 1 }
  }

  private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || (0x09...0x0d).contains(byte) }
}
