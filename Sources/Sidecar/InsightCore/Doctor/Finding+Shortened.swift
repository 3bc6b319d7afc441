import Primitives

extension Finding {
  /// More findings than these about one topic of one cache are shown as one.
  private static let maxAlike = 3

  private struct Likeness: Hashable {
    var verdict: Verdict
    var cache: String?
    var topic: Topic
  }

  /// For a screen: a fleet has a tick for each machine. Notes and faults differ in their remedies, so all of them stay.
  package static func shortened(_ findings: [Finding]) -> [Finding] {
    let counts = Dictionary(grouping: findings, by: \.likeness).mapValues(\.count)
    var shown: Set<Likeness> = []
    return findings.compactMap { finding in
      guard finding.mark == .well, let count = counts[finding.likeness], count > maxAlike else { return finding }
      guard shown.insert(finding.likeness).inserted else { return nil }
      var first = finding
      first.text += " (and \(Figures.count(Int64(count - 1))) more that are well)"
      return first
    }
  }

  private var likeness: Likeness { Likeness(verdict: verdict, cache: cache, topic: topic) }
}
