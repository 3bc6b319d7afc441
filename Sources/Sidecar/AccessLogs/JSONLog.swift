import Primitives

/// Access logs with one JSON object per line: Caddy, Traefik, Envoy, nginx with `escape=json` and others, with the
/// usual field names. Also reads objects that contain a line of another log, as docker, Kubernetes and the journal
/// write them.
enum JSONLog {
  enum Content {
    case reading(AccessLogReading)
    /// The log line in a field.
    case text([UInt8])
  }

  /// `start` is the position of the object.
  static func read(_ line: Span<UInt8>, from start: Int) -> Content? {
    var fields = JSONLogFields()
    var place = start
    guard readObject(line, &place, &fields, depth: 1) else { return nil }
    if let reading = fields.reading(in: line) { return .reading(reading) }
    guard let field = fields.text else { return MinIOLog.read(line, from: start).map(Content.reading) }
    var text = LogEscapes.withoutBackslashes(line, field)
    while let last = text.last, last == UInt8(ascii: "\n") || last == UInt8(ascii: "\r") { text.removeLast() }
    return .text(text)
  }

  /// The start of an object that ends the line. A journal or a container's log may put text before it.
  static func startOfObject(_ line: Span<UInt8>) -> Int? {
    var end = line.count
    while end > 0, line[end - 1] == UInt8(ascii: " ") { end -= 1 }
    guard end > 0, line[end - 1] == UInt8(ascii: "}") else { return nil }
    var place = 0
    while let start = line.firstPlace(of: UInt8(ascii: "{"), from: place) {
      let next = skipSpace(line, start + 1)
      if start == 0 || line[start - 1] == UInt8(ascii: " "), next < line.count, line[next] == UInt8(ascii: "\"") {
        return start
      }
      place = start + 1
    }
    return nil
  }

  private static let maxDepth = 8

  private static func skipSpace(_ line: Span<UInt8>, _ start: Int) -> Int {
    var place = start
    while place < line.count, line[place] == UInt8(ascii: " ") || line[place] == UInt8(ascii: "\t") { place += 1 }
    return place
  }

  /// Returns false if there is no complete object.
  private static func readObject(
    _ line: Span<UInt8>, _ place: inout Int, _ fields: inout JSONLogFields, depth: Int
  ) -> Bool {
    guard place < line.count, line[place] == UInt8(ascii: "{"), depth <= maxDepth else { return false }
    place = skipSpace(line, place + 1)
    while place < line.count, line[place] == UInt8(ascii: "\"") {
      let name = place + 1..<line.endOfQuoted(from: place + 1)
      place = skipSpace(line, name.upperBound + 1)
      guard place < line.count, line[place] == UInt8(ascii: ":") else { return false }
      place = skipSpace(line, place + 1)
      guard place < line.count else { return false }
      let field = JSONLogFields.Name(line, name)
      if line[place] == UInt8(ascii: "{"), field?.holdsFields == true {
        guard readObject(line, &place, &fields, depth: depth + 1) else { return false }
      } else {
        let value = readValue(line, &place)
        guard place <= line.count else { return false }
        if let field, let value { fields.take(field, value, in: line) }
      }
      place = skipSpace(line, place)
      guard place < line.count, line[place] == UInt8(ascii: ",") else { break }
      place = skipSpace(line, place + 1)
    }
    guard place < line.count, line[place] == UInt8(ascii: "}") else { return false }
    place += 1
    return true
  }

  /// A string without its quotes, or a number; nil for any other value, which is skipped. If the value is incomplete,
  /// `place` ends up after the line.
  private static func readValue(_ line: Span<UInt8>, _ place: inout Int) -> Range<Int>? {
    if line[place] == UInt8(ascii: "\"") {
      let text = place + 1..<line.endOfQuoted(from: place + 1)
      place = text.upperBound + 1
      return text
    }
    let start = place
    var depth = 0
    while place < line.count {
      switch line[place] {
      case UInt8(ascii: "\""): place = line.endOfQuoted(from: place + 1)
      case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
      case UInt8(ascii: "}") where depth == 0, UInt8(ascii: ",") where depth == 0, UInt8(ascii: " ") where depth == 0:
        return start..<place
      case UInt8(ascii: "}"), UInt8(ascii: "]"):
        depth -= 1
        if depth == 0 {
          place += 1
          return nil
        }
      default: break
      }
      place += 1
    }
    place = line.count + 1
    return nil
  }
}
