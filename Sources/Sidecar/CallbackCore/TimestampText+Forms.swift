import TextFormats

extension TimestampText {
  private static let months: [Substring] = [
    "JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC",
  ]
  private static let clockCharacters = "2026-01-02T03:04:05".count

  /// Takes the forms with a time zone that frameworks write: all of RFC 3339, Ruby's `2026-01-02 03:04:05 +0000`, and HTTP's
  /// `Fri, 02 Jan 2026 03:04:05 GMT`.
  static func milliseconds(inAnyZone given: String) -> Int64? {
    if let time = milliseconds(given) { return time }
    let words = given.uppercased().split(separator: " ")
    if words.count == 6, words[5] == "GMT", let month = months.firstIndex(of: words[2]) {
      let number = String("0\(month + 1)".suffix(2))
      return milliseconds("\(words[3])-\(number)-\(words[1])T\(words[4])Z")
    }
    let text = words.prefix(2).joined(separator: "T") + words.dropFirst(2).joined()
    let zone = text.dropFirst(clockCharacters).drop { $0 == "." || $0.isNumber }
    guard let local = milliseconds("\(text.dropLast(zone.count))Z") else { return nil }
    if zone == "Z" || zone == "UTC" { return local }
    let digits = zone.dropFirst().filter { $0 != ":" }
    guard let offset = milliseconds("1970-01-01T\(digits.prefix(2)):\(digits.dropFirst(2)):00Z") else { return nil }
    switch zone.first {
    case "+": return local - offset
    case "-": return local + offset
    default: return nil
    }
  }
}
