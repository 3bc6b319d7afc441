import CommandSupport
import Primitives
import TextFormats

extension JSONValue {
  /// The member of this name, or the one in base64 that stands for it.
  package func bytes(_ name: String) -> Bytes? {
    if case .text(let text)? = self[name] { return Bytes(text) }
    if case .text(let text)? = self[name + "64"] { return Base64.bytes(of: text) }
    return nil
  }

  /// Parses an answer of the sidecar. Throws `CommandFailure` if it is not JSON.
  package static func answer(_ text: String) throws -> JSONValue {
    do { return try JSONValue(parsing: Array(text.utf8)[...], maxBytes: text.utf8.count) } catch {
      throw CommandFailure("the answer is not JSON (\(error)): check --api")
    }
  }

  /// The value in a table cell: text and numbers as they are, everything else as JSON.
  package var plainText: String {
    switch self {
    case .text(let value): value.printable
    case .null: "-"
    default: jsonText
    }
  }

  package var seconds: Double? {
    switch self {
    case .integer(let value): Double(value)
    case .number(let value): value
    default: nil
    }
  }

  package var whole: Int64? {
    if case .integer(let value) = self { value } else { nil }
  }
}
