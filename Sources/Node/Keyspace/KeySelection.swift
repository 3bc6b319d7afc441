import Primitives

/// All keys, or the keys in some ranges. There should be few ranges, because each one is checked.
package enum KeySelection: Hashable, Sendable {
  case all
  case ranges([KeyRange])

  package static let none = KeySelection.ranges([])

  @inline(__always)
  package func contains(_ key: Bytes) -> Bool {
    switch self {
    case .all: true
    case .ranges(let ranges): ranges.contains { $0.contains(key) }
    }
  }
}
