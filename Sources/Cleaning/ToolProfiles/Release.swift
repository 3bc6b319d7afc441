/// The releases that have changed what goes in a folder. A folder keeps the rules of the release that first watched it.
package enum Release: Comparable, CaseIterable, Sendable {
  case v03, v04, v05, v06, v07

  package static let current = v07

  /// Such as `0.7`.
  package var text: String {
    switch self {
    case .v03: "0.3"
    case .v04: "0.4"
    case .v05: "0.5"
    case .v06: "0.6"
    case .v07: "0.7"
    }
  }
}
