import FoundationEssentials

extension TimestampText {
  private static let style = Date.ISO8601FormatStyle()
  private static let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
  /// In a shape, each digit is the highest that its place may have.
  private static let clockShape = "9999-19-39T29:59:69"
  private static let zoneShapes = ["Z", "+19:59", "-19:59", "+1959", "-1959", "+19", "-19"]
  private static let secondsPer2000Years = 5.0 * 146_097 * 86_400
  private static let months = ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"]

  /// Parses RFC 3339, such as `2026-11-15T16:30:00Z` or `2026-11-15T17:30:00.25+01:00`; nil for anything else.
  package static func milliseconds(_ text: some StringProtocol) -> Int64? {
    let bytes = Array(text.utf8)
    var clock = bytes.prefix(clockShape.utf8.count)
    let rest = bytes[clock.endIndex...]
    let zone = rest.first == UInt8(ascii: ".") ? rest.dropFirst().drop(while: digits.contains) : rest
    // The library alone would take `26-1-1T25:61:61Z`, and ignore what follows the zone.
    guard fits(clock, clockShape), zoneShapes.contains(where: { fits(zone, $0) }),
      clock[11...12].lexicographicallyPrecedes("24".utf8), clock[17...18].lexicographicallyPrecedes("61".utf8)
    else { return nil }
    // Its calendar is the Julian one until 1582. That of RFC 3339 repeats itself, so early years are read 2000 years later.
    let isEarly = clock[0] < UInt8(ascii: "2")
    if isEarly { clock[0] += 2 }
    let fraction = rest.dropLast(zone.count).prefix(".000".utf8.count)
    guard let date = try? style.parse(String(decoding: clock + fraction + zone, as: UTF8.self)) else { return nil }
    return Int64(((date.timeIntervalSince1970 - (isEarly ? secondsPer2000Years : 0)) * 1_000).rounded())
  }

  /// Takes the forms with a time zone that frameworks write: RFC 3339 in either case, Ruby's `2026-01-02 03:04:05 +0000`,
  /// Go's `2026-01-02 04:04:05 +0100 CET`, Java's `2026-01-02T04:04+01:00[Europe/Paris]`, and
  /// HTTP's `Fri, 02 Jan 2026 03:04:05 GMT`.
  package static func milliseconds(inAnyZone given: String) -> Int64? {
    if let time = milliseconds(given) { return time }
    let withoutRegion: Substring = given.hasSuffix("]") ? given.prefix { $0 != "[" } : given[...]
    var words = withoutRegion.uppercased().split(separator: " ")
    if words.count == 6, words[5] == "GMT", let month = month(words[2]) {
      return milliseconds("\(words[3])-\(month)-\(words[1])T\(words[4])Z")
    }
    if words.count > 1, words[0].count == "2026-01-02".count { words[0...1] = ["\(words[0])T\(words[1])"] }
    if words.count > 2, words[1].count == "+0100".count { words.removeSubrange(2...) }
    guard words.dropFirst().allSatisfy({ "+-ZUG".contains($0.prefix(1)) }) else { return nil }
    let text: String = words.joined().replacing("UTC", with: "Z").replacing("GMT", with: "Z")
    let minute: Substring = text.prefix("2026-01-02T03:04".count)
    let rest: Substring = text[minute.endIndex...]
    let lacksSeconds: Bool = rest.first.map { "Z+-".contains($0) } ?? false
    return milliseconds(lacksSeconds ? "\(minute):00\(rest)" : text)
  }

  /// `05` for `May`.
  package static func month(_ name: some StringProtocol) -> String? {
    months.firstIndex(of: name.uppercased()).map { String("0\($0 + 1)".suffix(2)) }
  }

  private static func fits(_ text: ArraySlice<UInt8>, _ shape: String) -> Bool {
    text.elementsEqual(shape.utf8) { digits.contains($1) ? digits.contains($0) && $0 <= $1 : $0 == $1 }
  }
}
