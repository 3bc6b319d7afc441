/// A duration as users write it: `250ms`, `10s`, `5m`, `1.5h`, `7d`, `1w`, `30 days`, and sums such as `1h30m`.
package enum DurationText {
  /// Milliseconds; nil when the text is not a valid duration, is negative, is finer than a millisecond or exceeds 64
  /// bits.
  package static func milliseconds(_ text: some StringProtocol) -> Int64? {
    var total: Int64 = 0
    var rest = Substring(text)
    guard !rest.isEmpty else { return nil }
    while !rest.isEmpty {
      guard let amount = TypedAmount(from: &rest), let unit = units[amount.unit], let part = amount.times(unit),
        part.isExact, part.value <= .max - total
      else { return nil }
      total += part.value
    }
    return total
  }

  /// The shortest exact text: `604800000` is `7d`, `90000` is `1m30s`.
  package static func text(milliseconds: Int64) -> String {
    guard milliseconds > 0 else { return "0s" }
    var rest = milliseconds
    var text = ""
    for (name, unit) in [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)]
      as [(String, Int64)]
    where rest >= unit {
      text += "\(rest / unit)\(name)"
      rest %= unit
    }
    return text
  }

  /// Only lower case, because `M` may mean months.
  private static let units: [Substring: Int64] = [
    "ms": 1, "s": 1_000, "second": 1_000, "seconds": 1_000, "m": 60_000, "min": 60_000, "minute": 60_000,
    "minutes": 60_000, "h": 3_600_000, "hour": 3_600_000, "hours": 3_600_000, "d": 86_400_000, "day": 86_400_000,
    "days": 86_400_000, "w": 604_800_000, "week": 604_800_000, "weeks": 604_800_000,
  ]
}
