import NIOCore
import Primitives
import TextFormats
import Wire

/// Converts between lines and the single JSON documents that generated clients send and expect.
enum JSONLines {
  /// The form of an answer with several messages.
  enum Form: Sendable {
    case lines
    case document

    /// Many libraries add `*/*` to JSON by themselves, and programs that use them expect lines.
    init(acceptedBy request: HTTPRequest) {
      let ranges = (request.header("accept") ?? "").lowercased().split(separator: ",")
      let types = ranges.map { $0.prefix { $0 != ";" }.filter { $0 != " " } }
      self = types.first == "application/json" && !types.contains { $0.hasSuffix("*") } ? .document : .lines
    }

    /// A document has the lines as an array of this name.
    func response(_ name: String, lines: [UInt8]) -> HTTPResponse {
      guard self == .document else {
        return HTTPResponse(status: 200, contentType: EventHTTP.ndjson, body: ByteBuffer(bytes: lines))
      }
      var bytes = Array("{\"\(name)\":[".utf8)
      bytes += lines.split(separator: UInt8(ascii: "\n")).joined(separator: ",".utf8)
      bytes += "]}\n".utf8
      return .json(bytes)
    }
  }

  /// As many as in a batch of hits.
  static let maxLines = Limits.maxBatchHitLines

  /// The lines of a body. If it is one JSON document, they are its object, or the elements of its array. Nil for more than
  /// `maxLines`.
  static func lines(of body: ByteBuffer) -> [ArraySlice<UInt8>]? {
    let bytes = Array(body.readableBytesView)
    switch try? JSONValue(parsing: bytes, maxBytes: Limits.maxHTTPBodyBytes) {
    case .array(let elements)?: return elements.count > maxLines ? nil : elements.map { ArraySlice($0.jsonText.utf8) }
    case .object(let members)?: return [ArraySlice(JSONValue.object(members).jsonText.utf8)]
    default:
      let lines = bytes.split(separator: UInt8(ascii: "\n"), maxSplits: maxLines)
      return lines.count > maxLines ? nil : lines
    }
  }
}
