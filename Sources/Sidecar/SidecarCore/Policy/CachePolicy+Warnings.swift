extension CachePolicy {
  /// Nobody means so few bytes. The API itself prints sizes without a unit, so larger ones are taken as they are.
  private static let maxTinyBytes: Int64 = 1_000_000

  /// Says so if the value of `size` has a number whose unit may have been forgotten.
  private static func warning(aboutSize text: String) -> String? {
    let values = text.split(separator: ";").map { $0.split(separator: "=").last ?? "" }
    guard let bytes = values.compactMap({ Int64($0) }).first(where: { (1..<maxTinyBytes).contains($0) }) else {
      return nil
    }
    return "size=\(text) has no unit, so it means \(bytes) bytes; if that is not meant, write \(bytes)MB or \(bytes)GB"
  }

  /// Says so if a prefix in the value of `rules` has a star. Rules that cannot be read have a fault instead.
  private static func warning(aboutRules text: String) -> String? {
    let prefixes = (try? PrefixRule.parse(text, cache: ""))?.map(\.prefix) ?? []
    guard let starred = prefixes.first(where: { $0.array.contains(UInt8(ascii: "*")) }) else { return nil }
    return "the rule for \(starred) covers only keys that have this star: a rule's prefix needs none"
  }

  package static func warning(about name: String, _ value: String) -> String? {
    switch name {
    case "size": warning(aboutSize: value)
    case "rules": warning(aboutRules: value)
    default: nil
    }
  }
}
