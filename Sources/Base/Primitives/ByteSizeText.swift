/// A number of bytes as users write it: `4096`, `512KiB`, `80GiB`, `1TB`.
package enum ByteSizeText {
  /// Nil when the text is not a valid size or exceeds 64 bits.
  package static func bytes(_ text: some StringProtocol) -> Int64? {
    let digits = text.prefix { $0.isASCII && $0.isNumber }
    guard let amount = Int64(digits), let unit = units[String(text.dropFirst(digits.count))] else { return nil }
    let (product, overflow) = amount.multipliedReportingOverflow(by: unit)
    return overflow ? nil : product
  }

  /// The shortest exact text: `85899345920` is `80GiB`.
  package static func text(bytes: Int64) -> String {
    for (name, unit) in [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)] as [(String, Int64)]
    where bytes >= unit && bytes % unit == 0 {
      return "\(bytes / unit)\(name)"
    }
    return String(bytes)
  }

  private static let units: [String: Int64] = [
    "": 1, "B": 1, "kB": 1_000, "KB": 1_000, "MB": 1_000_000, "GB": 1_000_000_000, "TB": 1_000_000_000_000,
    "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
  ]
}
