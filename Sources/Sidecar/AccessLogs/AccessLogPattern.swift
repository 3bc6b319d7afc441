import Primitives

/// Parses a line as fields between literal text. A field ends where the next literal begins; the last field takes the
/// rest.
package struct AccessLogPattern: Hashable, Sendable {
  private enum Field: String, Hashable, CaseIterable {
    case method, status, size, path
    case address = "uri"
    case ignored = "_"
  }

  private enum Part: Hashable {
    case literal([UInt8])
    case field(Field)
  }

  package enum Problem: Error, Hashable, CustomStringConvertible {
    case missing([String])
    case unknownField(String)
    case fieldsSideBySide(String, String)

    package var description: String {
      switch self {
      case .missing(let fields): "it has no \(fields.joined(separator: " and no "))"
      case .unknownField(let name):
        "there is no field \(name): known are \(Field.allCases.map { "{\($0.rawValue)}" }.joined(separator: ", "))"
      case .fieldsSideBySide(let first, let second): "text must separate \(first) and \(second)"
      }
    }
  }

  private var parts: [Part]

  /// `{uri}` is an address as requested (percent-encoded, possibly with host and query). `{path}` is already decoded
  /// (nginx's `$uri`). A brace that does not begin a field is literal text.
  package init(_ text: String) throws(Problem) {
    parts = []
    var literal: [UInt8] = []
    var rest = Substring(text)
    while let first = rest.first {
      guard let name = Self.name(at: rest) else {
        literal += String(first).utf8
        rest = rest.dropFirst()
        continue
      }
      guard let field = Field(rawValue: name) else { throw .unknownField("{\(name)}") }
      if !literal.isEmpty { parts.append(.literal(literal)) }
      if case .field(let last) = parts.last { throw .fieldsSideBySide("{\(last.rawValue)}", "{\(name)}") }
      parts.append(.field(field))
      literal = []
      rest = rest.dropFirst(name.count + 2)
    }
    if !literal.isEmpty { parts.append(.literal(literal)) }
    let fields = parts.compactMap { if case .field(let field) = $0 { field } else { nil } }
    var missing = [Field.method, .status].filter { !fields.contains($0) }.map { "{\($0.rawValue)}" }
    if !fields.contains(.path), !fields.contains(.address) { missing.append("{uri} or {path}") }
    guard missing.isEmpty else { throw .missing(missing) }
  }

  /// Returns `size` for `{size}…`. Names consist of lowercase letters or underscores.
  private static func name(at text: Substring) -> String? {
    guard text.first == "{", let close = text.firstIndex(of: "}") else { return nil }
    let name = text[text.startIndex..<close].dropFirst()
    let isName = !name.isEmpty && name.allSatisfy { ("a"..."z").contains($0) || $0 == "_" }
    return isName ? String(name) : nil
  }

  func read(_ line: Span<UInt8>) -> AccessLogReading? {
    var found = Found()
    var place = 0
    for (index, part) in parts.enumerated() {
      switch part {
      case .literal(let literal):
        guard Self.has(literal, line, at: place) else { return nil }
        place += literal.count
      case .field(let field):
        let end = Self.end(of: line, from: place, before: index + 1 < parts.count ? parts[index + 1] : nil)
        guard let end, found.take(field, place..<end, in: line) else { return nil }
        place = end
      }
    }
    return place == line.count ? found.reading(in: line) : nil
  }

  private static func has(_ literal: [UInt8], _ line: Span<UInt8>, at start: Int) -> Bool {
    guard start + literal.count <= line.count else { return false }
    for offset in literal.indices where line[start + offset] != literal[offset] { return false }
    return true
  }

  /// The end of the field that begins at `start`: the next occurrence of the literal.
  private static func end(of line: Span<UInt8>, from start: Int, before next: Part?) -> Int? {
    guard case .literal(let literal) = next, let first = literal.first else { return line.count }
    var place = start
    while let found = line.firstPlace(of: first, from: place) {
      if has(literal, line, at: found) { return found }
      place = found + 1
    }
    return nil
  }

  private struct Found {
    var method: AccessLogLine.Method = .other
    var status = 0
    var sizeBytes: Int64?
    var path = 0..<0
    var isAddress = false

    mutating func take(_ field: Field, _ text: Range<Int>, in line: Span<UInt8>) -> Bool {
      switch field {
      case .ignored: return true
      case .method:
        method = line.method(text)
        return line.isMethod(text)
      case .status:
        guard let status = line.status(text) else { return false }
        self.status = status
        return true
      case .size:
        sizeBytes = line.decimal(text)
        return sizeBytes != nil || text.isEmpty || line.isText("-", text)
      case .path, .address:
        path = text
        isAddress = field == .address
        return !text.isEmpty
      }
    }

    func reading(in line: Span<UInt8>) -> AccessLogReading? {
      let sizeBytes = AccessLogLine.size(method, status, received: sizeBytes, sent: sizeBytes)
      if isAddress { return AccessLogReading(method, status, sizeBytes: sizeBytes, target: path, in: line) }
      let plain = Bytes(LogEscapes.withoutBackslashes(line, path))
      return .request(AccessLogLine(method: method, status: status, sizeBytes: sizeBytes, path: plain))
    }
  }
}
