import Primitives
import TextFormats

/// A policy's rule for all keys that begin with a prefix: another TTL, or no aging.
///
/// Written as `PREFIX;ttl=1h` or `PREFIX;pin`, with several rules joined by `|`. In a prefix, the characters `,;|=%`
/// and everything except printable ASCII are percent-encoded.
package struct PrefixRule: Hashable, Sendable {
  package var prefix: Bytes
  /// Nil: the policy's TTL.
  package var ttlMilliseconds: Int64?
  package var isPinned: Bool

  package init(prefix: Bytes, ttlMilliseconds: Int64? = nil, isPinned: Bool = false) {
    self.prefix = prefix
    self.ttlMilliseconds = ttlMilliseconds
    self.isPinned = isPinned
  }

  package static func parse(_ text: String?, cache: String) throws(CachePolicyError) -> [PrefixRule] {
    guard let text, !text.isEmpty else { return [] }
    var rules: [PrefixRule] = []
    for part in text.split(separator: "|", omittingEmptySubsequences: false) {
      rules.append(try PrefixRule(part, cache: cache))
    }
    guard rules.count <= Limits.maxPrefixRules else {
      throw CachePolicyError(cache: cache, field: "rules", detail: "at most \(Limits.maxPrefixRules) rules")
    }
    return rules
  }

  private init(_ text: Substring, cache: String) throws(CachePolicyError) {
    let parts = text.split(separator: ";", omittingEmptySubsequences: false)
    guard let bytes = PercentEncoding.decoded(Array(parts[0].utf8)[...]), bytes.count <= Limits.maxCacheKeyBytes
    else {
      throw CachePolicyError(
        cache: cache, field: "rules.prefix",
        detail: "\"\(parts[0])\" is not a valid prefix: use at most \(Limits.maxCacheKeyBytes) bytes, and %25 for %")
    }
    self.init(prefix: Bytes(bytes))
    for part in parts.dropFirst() {
      if ["pin", "pin=true", "pin=yes", "pin=on"].contains(part.lowercased()) {
        isPinned = true
      } else if ["pin=false", "pin=no", "pin=off"].contains(part.lowercased()) {
        isPinned = false
      } else if part.hasPrefix("ttl=") {
        let ttl = try CachePolicy.duration(String(part.dropFirst(4)), field: "rules.ttl", cache: cache)
        if let problem = CachePolicy.problem(ofTTLMilliseconds: ttl) {
          throw CachePolicyError(cache: cache, field: "rules.ttl", detail: "\(part.dropFirst(4)) \(problem)")
        }
        ttlMilliseconds = ttl
      } else {
        throw CachePolicyError(
          cache: cache, field: "rules", detail: "\"\(part)\" is unknown; a rule is PREFIX;ttl=1h or PREFIX;pin")
      }
    }
    guard isPinned || ttlMilliseconds != nil else {
      throw CachePolicyError(
        cache: cache, field: "rules", detail: "the rule for \"\(parts[0])\" says nothing; give it ttl or pin")
    }
  }

  static func text(of rules: [PrefixRule]) -> String { rules.map(\.text).joined(separator: "|") }

  private var text: String {
    var text = Self.encoded(prefix)
    if let ttlMilliseconds { text += ";ttl=" + DurationText.text(milliseconds: ttlMilliseconds) }
    return isPinned ? text + ";pin" : text
  }

  package static func encoded(_ prefix: Bytes) -> String {
    PercentEncoding.encoded(prefix.array) { (0x21..<0x7f).contains($0) && !",;|=%".utf8.contains($0) }
  }
}
