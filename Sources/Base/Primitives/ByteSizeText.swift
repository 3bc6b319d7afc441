/// A number of bytes as users write it, in any letter case: `4096`, `512KiB`, `100GB`, `1.5TB`. `100G` and `100Gi` are
/// 100 GiB, as for `du` and Kubernetes.
package enum ByteSizeText {
  /// Nil when the text is not a valid size or exceeds 64 bits. A part of a byte is dropped.
  package static func bytes(_ text: some StringProtocol) -> Int64? {
    var rest = Substring(text)
    guard let amount = TypedAmount(from: &rest), rest.isEmpty, let unit = units[amount.unit.lowercased()],
      let bytes = amount.times(unit), bytes.isExact || unit > 1
    else { return nil }
    return bytes.value
  }

  /// For programs: a whole number, with the largest binary unit that is exact. `85899345920` is `80GiB`.
  package static func text(bytes: Int64) -> String {
    binary.first { bytes >= $0.unit && bytes % $0.unit == 0 }.map { "\(bytes / $0.unit)\($0.name)" } ?? String(bytes)
  }

  /// For people: the shortest exact text with up to three decimals. `87500000000` is `87.5GB`.
  package static func shortText(bytes: Int64) -> String {
    var shortest = "\(bytes)B"
    for (name, unit) in binary + decimal where bytes >= unit && bytes % unit * 1_000 % unit == 0 {
      var decimals = String(1_000 + bytes % unit * 1_000 / unit).dropFirst()
      while decimals.last == "0" { decimals.removeLast() }
      let text = "\(bytes / unit)\(decimals.isEmpty ? "" : ".")\(decimals)\(name)"
      if text.count < shortest.count { shortest = text }
    }
    return shortest
  }

  private typealias Unit = (name: String, unit: Int64)

  private static let binary: [Unit] = [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)]
  private static let decimal: [Unit] = [
    ("TB", 1_000_000_000_000), ("GB", 1_000_000_000), ("MB", 1_000_000), ("kB", 1_000),
  ]

  private static let units: [String: Int64] = {
    var units: [String: Int64] = ["": 1, "b": 1]
    for (name, unit) in decimal { units[name.lowercased()] = unit }
    for (name, unit) in binary {
      for length in 1...name.count { units[name.prefix(length).lowercased()] = unit }
    }
    return units
  }()
}
