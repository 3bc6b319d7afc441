import Primitives

/// The value of `leasehold set size=…`. It changes the limits that it names, and `off` removes one.
package struct SizeChange: Sendable {
  private typealias Part = (name: String, text: String)

  /// These marks are one limit: those that a change does not name get their defaults.
  private static let marks: Set<String> = ["high", "low", "hard"]
  private static let floors: Set<String> = ["free", "free-inodes"]
  private static let minAge: String = "min-age"

  private let parts: [Part]

  package init(_ text: String) { parts = Self.parts(of: text) }

  /// Whether it sets a limit that needs a measured disk.
  package var needsDisk: Bool { parts.contains { Self.floors.contains($0.name) && !Self.isRemoval($0) } }

  /// The policy's `size` as a user would write it: with units, and without the parts that have their defaults.
  package static func text(of policy: CachePolicy) -> String {
    var parts: [String] = []
    if let size = policy.size {
      let usual: SizeMarks = SizeMarks(highBytes: size.highBytes)
      parts.append("high=\(ByteSizeText.shortText(bytes: size.highBytes))")
      if size.lowBytes != usual.lowBytes { parts.append("low=\(ByteSizeText.shortText(bytes: size.lowBytes))") }
      if size.hardBytes != usual.hardBytes { parts.append("hard=\(ByteSizeText.shortText(bytes: size.hardBytes))") }
    }
    if let floor = policy.freeSpace { parts.append("free=\(floor.shortText)") }
    if let floor = policy.freeInodes { parts.append("free-inodes=\(floor.shortText)") }
    let age: Int64? = policy.size?.minAgeMilliseconds ?? (policy.freeSpace ?? policy.freeInodes)?.minAgeMilliseconds
    if let age, age > 0 { parts.append("\(minAge)=\(DurationText.text(milliseconds: age))") }
    return parts.joined(separator: ";")
  }

  /// The whole setting after the change. A part that is not valid stays, so that the sidecar refuses it.
  package func applied(to present: String) -> String {
    let noLimit: String = CachePolicy.defaultsInWords["size"] ?? ""
    if parts.map(\.text) == [noLimit] { return noLimit }
    var replaced: Set<String> = Set(parts.map(\.name))
    if !replaced.isDisjoint(with: Self.marks) { replaced.formUnion(Self.marks) }
    let kept: [Part] = present == noLimit ? [] : Self.parts(of: present).filter { !replaced.contains($0.name) }
    let added: [Part] = parts.filter { !Self.isRemoval($0) }
    let hasLimit: Bool = !added.isEmpty || kept.contains { $0.name != Self.minAge }
    return hasLimit ? (kept + added).map(\.text).joined(separator: ";") : noLimit
  }

  private static func isRemoval(_ part: Part) -> Bool {
    let isRemovable: Bool = part.name == "high" || floors.contains(part.name) || part.name == minAge
    return isRemovable && part.text == "\(part.name)=off"
  }

  /// A size alone is `high`.
  private static func parts(of text: String) -> [Part] {
    guard !text.isEmpty else { return [] }
    return text.split(separator: ";", omittingEmptySubsequences: false).map { part in
      let isSizeAlone: Bool = !part.contains("=") && part.first?.isNumber == true
      return (name: isSizeAlone ? "high" : String(part.prefix { $0 != "=" }), text: String(part))
    }
  }
}
