import NIOCore
import TextFormats
import Wire

extension HTTPResponse {
  package static let warningHeader = "leasehold-warning"

  static func header(warningOf text: String) -> (name: String, value: String) {
    let printable = text.utf8.map { (0x20...0x7e).contains($0) ? $0 : UInt8(ascii: "?") }
    return (warningHeader, String(decoding: printable, as: UTF8.self))
  }

  /// This answer with a header for each warning. A JSON object also gets them as its field `warnings`. An answer that
  /// another sidecar has made may have them already.
  func warning(of warnings: [String]) -> HTTPResponse {
    guard !warnings.isEmpty else { return self }
    var response = self
    response.headers += warnings.map(Self.header(warningOf:)).filter { new in !headers.contains { $0 == new } }
    guard headers.contains(where: { $0 == ("content-type", "application/json") }),
      let value = try? JSONValue(parsing: body.readableBytesView, maxBytes: .max), case .object(let members) = value,
      // The OpenAPI document would no longer be valid.
      value["openapi"] == nil
    else { return response }
    let former: [JSONValue] = if case .array(let texts)? = value["warnings"] { texts } else { [] }
    let all = former + warnings.map(JSONValue.text).filter { !former.contains($0) }
    let changed = JSONValue.object(members.filter { $0.name != "warnings" } + [JSONMember("warnings", .array(all))])
    response.body = ByteBuffer(string: changed.jsonText + "\n")
    return response
  }
}
