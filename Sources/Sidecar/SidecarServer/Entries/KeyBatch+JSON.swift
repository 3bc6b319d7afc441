import Primitives
import TextFormats

/// Turns the forms of JSON into lines. A key may begin with `[`, but what looks like JSON is never taken for a key.
extension KeyBatch {
  /// The elements of a JSON array, or objects that span several lines, each as an object on one line. Nil if the body is a list
  /// of lines.
  static func elements(of body: ArraySlice<UInt8>, isCalledJSON: Bool) throws(Problem) -> [[UInt8]]? {
    let content = body.drop(while: isSpace)
    let start = String(decoding: content.lazy.filter { !isSpace($0) }.prefix(2), as: UTF8.self)
    if isCalledJSON, start == "nu", (try? JSONValue(parsing: body)) == JSONValue.null {
      throw Problem(line: 1, detail: "null is not a list of keys: send an array, or one key per line")
    }
    let spansLines = start.hasPrefix("{") && !content.prefix { $0 != UInt8(ascii: "\n") }.contains(UInt8(ascii: "}"))
    guard start.hasPrefix("[") || spansLines else { return nil }
    let elements =
      spansLines
      ? objects(in: body) : try array(body, looksLikeOne: isCalledJSON || ["[\"", "[{", "['"].contains(start))
    guard elements?.count ?? 0 <= Limits.maxBatchHitLines else {
      throw Problem(status: 413, line: 1, detail: "at most \(Limits.maxBatchHitLines) keys are allowed in one request")
    }
    return elements
  }

  /// For a line of a body that is called JSON. Nil unless it begins like a string.
  static func object(ofString line: ArraySlice<UInt8>) -> [UInt8]? {
    line.first(where: { !isSpace($0) }) == UInt8(ascii: "\"") ? object(of: line) : nil
  }

  private static func isSpace(_ byte: UInt8) -> Bool { " \t\r\n".utf8.contains(byte) }

  private static func object(of element: some Collection<UInt8>) -> [UInt8] {
    element.first == UInt8(ascii: "{")
      ? element.filter { $0 != UInt8(ascii: "\n") } : Array(#"{"key":"#.utf8) + element + "}".utf8
  }

  private static func array(_ body: ArraySlice<UInt8>, looksLikeOne: Bool) throws(Problem) -> [[UInt8]]? {
    do {
      guard case .array(let elements) = try JSONValue(parsing: body, maxBytes: Limits.maxHTTPBodyBytes) else {
        return nil
      }
      return elements.map { object(of: $0.jsonText.utf8) }
    } catch {
      guard looksLikeOne else { return nil }
      // A key that is not valid, such as one that is not UTF-8, costs only its own line.
      let elements = unchecked(body) ?? []
      let hasBadElement = elements.contains { (try? JSONValue(parsing: $0)) == nil }
      guard hasBadElement else { throw Problem(line: 1, detail: "not a valid JSON array: \(error.description)") }
      return elements.map { object(of: $0) }
    }
  }

  private static func objects(in body: ArraySlice<UInt8>) -> [[UInt8]]? {
    guard let elements = unchecked(body), elements.allSatisfy({ $0.first == UInt8(ascii: "{") }) else { return nil }
    return elements.map { object(of: $0) }
  }

  /// Nil if the body is not a whole list.
  private static func unchecked(_ body: ArraySlice<UInt8>) -> [[UInt8]]? {
    var reader = JSONElements()
    var elements: [[UInt8]] = []
    do {
      try reader.take(body, into: &elements)
      try reader.finish(into: &elements)
    } catch {
      return nil
    }
    return elements
  }
}
