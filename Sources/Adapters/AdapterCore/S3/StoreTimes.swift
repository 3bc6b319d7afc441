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

/// Reads `2030-01-31T12:00:00Z`, also with a space for the `T`, and with `UTC`, `GMT`, `+01:00`, `+0100` or `+01` for the `Z`.
func zonedMilliseconds(_ text: String) -> Int64? {
  let (date, rest) = (text.prefix(10), text.dropFirst(10))
  let time = rest.dropFirst().prefix { $0.isNumber || ":.".contains($0) }
  guard rest.first.map("Tt ".contains) == true, let local = TimestampText.milliseconds("\(date)T\(time)Z") else {
    return nil
  }
  let zone = rest[time.endIndex...].split(separator: " ").first ?? ""
  if ["Z", "UTC", "GMT"].contains(zone.uppercased()) { return local }
  let digits = zone.dropFirst().filter { $0 != ":" }
  guard zone.first == "+" || zone.first == "-",
    let offset = TimestampText.milliseconds(
      "1970-01-01T\(digits.prefix(2)):\(digits.count == 2 ? "00" : digits.dropFirst(2)):00Z")
  else { return nil }
  return zone.first == "+" ? local - offset : local + offset
}
