import TextFormats

/// Times in HTTP headers: `Fri, 24 May 2013 00:00:00 GMT`.
package enum HTTPDate {
  private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

  package static func milliseconds(_ text: String) -> Int64? {
    let parts = text.split(separator: " ")
    guard parts.count == 6, parts[5] == "GMT", let month = month(String(parts[2])) else { return nil }
    return TimestampText.milliseconds("\(parts[3])-\(month)-\(parts[1])T\(parts[4])Z")
  }

  /// `05` for `May`.
  static func month(_ name: String) -> String? { months.firstIndex(of: name).map { ($0 < 9 ? "0" : "") + "\($0 + 1)" } }
}

/// Reads `2030-01-31T12:00:00Z`, also with an offset such as `+01:00` in place of the `Z`.
func zonedMilliseconds(_ text: String) -> Int64? {
  let zone = Array(text.utf8.suffix(6))
  guard zone.count == 6, "+-".utf8.contains(zone[0]) else { return TimestampText.milliseconds(text) }
  guard let local = TimestampText.milliseconds(text.dropLast(6) + "Z"),
    let offset = TimestampText.milliseconds("1970-01-01T\(text.suffix(5)):00Z")
  else { return nil }
  return zone[0] == UInt8(ascii: "+") ? local - offset : local + offset
}
