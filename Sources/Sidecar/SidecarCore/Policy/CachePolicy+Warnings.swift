extension CachePolicy {
  /// Nobody means so few bytes. The API itself prints sizes without a unit, so larger ones are taken as they are.
  private static let maxTinyBytes: Int64 = 1_000_000
  private static let kilobyteBytes: Int64 = 1_000

  /// Says so if the value of `size` has a number whose unit may have been forgotten.
  private static func warning(aboutSize text: String) -> String? {
    for part in text.split(separator: ";") {
      let value: Substring = part.split(separator: "=").last ?? ""
      guard let bytes = Int64(value), (1..<maxTinyBytes).contains(bytes) else { continue }
      let remedy: String = "if that is not meant, write \(bytes)MB or \(bytes)GB"
      return "size=\(part) has no unit, so it means \(bytes) bytes; \(remedy)"
    }
    return nil
  }

  /// Names the rules that cannot apply as they seem to be meant. Rules that cannot be read have a fault instead.
  private static func warnings(aboutRules text: String) -> [String] {
    let prefixes = (try? PrefixRule.parse(text, cache: ""))?.map(\.prefix) ?? []
    return prefixes.enumerated().compactMap { place, prefix in
      if let wider = prefixes[..<place].first(where: prefix.hasPrefix) {
        let remedy = wider == prefix ? "keep only one of them" : "put the rule with the longer prefix first"
        return "the rule for \(prefix) never applies, because the rule for \"\(wider)\" stands before it: \(remedy)"
      }
      guard prefix.array.contains(UInt8(ascii: "*")) else { return nil }
      return "the rule for \(prefix) covers only keys that have this star: a rule's prefix needs none"
    }
  }

  package static func warnings(about name: String, _ value: String) -> [String] {
    switch name {
    case "size": [warning(aboutSize: value)].compactMap(\.self)
    case "rules": warnings(aboutRules: value)
    default: []
    }
  }

  package var warnings: [String] {
    var sizeText = given["size"] ?? ""
    // An override is stored in bytes, so only the number shows that its unit was forgotten.
    if let size, settings.contains(where: { $0 == ("size", sizeText) }) {
      sizeText = size.highBytes < Self.kilobyteBytes ? "\(size.highBytes)" : ""
    }
    return Self.warnings(about: "rules", given["rules"] ?? "") + Self.warnings(about: "size", sizeText)
  }
}
