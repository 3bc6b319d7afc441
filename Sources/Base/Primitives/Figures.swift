/// Formats numbers for people.
package enum Figures {
  /// `0 B`, `79.3 KiB`, `1.2 GiB`.
  package static func bytes(_ count: Int64) -> String {
    guard count >= 1_024 else { return "\(count) B" }
    var value = Double(count)
    var unit = ""
    for name in ["KiB", "MiB", "GiB", "TiB", "PiB"] where value >= 1_024 {
      value /= 1_024
      unit = name
    }
    return "\(oneDecimal(value)) \(unit)"
  }

  /// The two largest units: `6d 23h`, `1h 5m`, `12s`, `0.4s`.
  package static func duration(seconds: Double) -> String {
    guard seconds >= 10 else { return "\(oneDecimal(max(0, seconds)))s" }
    var rest = Int64(seconds)
    var parts: [String] = []
    for (name, unit) in [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)] as [(String, Int64)] {
      if rest >= unit || !parts.isEmpty { parts.append("\(rest / unit)\(name)") }
      rest %= unit
    }
    return parts.prefix(2).filter { !$0.hasPrefix("0") }.joined(separator: " ")
  }

  /// `1,234,567`
  package static func count(_ number: Int64) -> String {
    let digits = String(number.magnitude)
    var text = ""
    for (place, digit) in digits.enumerated() {
      if place > 0, (digits.count - place) % 3 == 0 { text += "," }
      text.append(digit)
    }
    return number < 0 ? "-" + text : text
  }

  /// `1 file`, `1,200 entries`
  package static func count(_ number: some BinaryInteger, _ noun: String) -> String {
    "\(count(Int64(clamping: number))) \(number == 1 ? noun : noun.hasSuffix("ry") ? noun.dropLast() + "ies" : noun + "s")"
  }

  /// `12.5`; whole numbers from 100 on.
  package static func rate(_ perSecond: Double) -> String {
    perSecond >= 100 ? count(Int64(perSecond.rounded())) : oneDecimal(perSecond)
  }

  package static func oneDecimal(_ value: Double) -> String {
    let tenths = Int64((value * 10).rounded())
    return "\(tenths / 10).\(abs(tenths % 10))"
  }
}
