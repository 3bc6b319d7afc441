import Primitives
import TextFormats

/// The fields of the sidecar's answers. One that has another type counts as absent.
extension JSONValue {
  package func text(_ name: String) -> String? {
    if case .text(let text)? = self[name] { text } else { nil }
  }

  package func integer(_ name: String) -> Int64? {
    if case .integer(let number)? = self[name] { number } else { nil }
  }

  func milliseconds(_ name: String) -> Int64? { text(name).flatMap { DurationText.milliseconds($0) } }

  package func texts(_ name: String) -> [String] {
    list(name).compactMap { if case .text(let text) = $0 { text } else { nil } }
  }

  package func list(_ name: String) -> [JSONValue] {
    if case .array(let elements)? = self[name] { elements } else { [] }
  }
}
