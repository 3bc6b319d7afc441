/// The oldest release whose programs work together with this one, and what the user is told about an older one.
package enum OldestRelease {
  private static let number = [0, 12]
  private static let text = number.map { String($0) }.joined(separator: ".")
  private static let choice = "to \(text) first, or stop all processes and upgrade them together"

  package static let remedy = "upgrade it \(choice)"

  /// Whether a program that tells this version, such as `0.10.0`, is too old. False if the text is not a version.
  package static func excludes(_ version: String) -> Bool {
    let parts = version.split(separator: ".").prefix(number.count).compactMap { Int($0) }
    return parts.count == number.count && parts.lexicographicallyPrecedes(number)
  }

  package static func finding(about name: String, version: String) -> String { "\(name) \(runs(version))" }

  /// `version` is nil for a program that does not tell it.
  package static func refusal(of name: String, version: String?) -> String { "\(name) \(complaint(version))" }

  /// A refusal that begins behind the program's name.
  package static func complaint(_ version: String? = nil) -> String { "\(runs(version)). Upgrade it \(choice)." }

  private static func runs(_ version: String?) -> String {
    version.map { "runs release \($0)" } ?? "runs a release before \(text)"
  }
}
