import TextFormats

extension TimestampText {
  /// Also takes an offset in place of `Z`, such as `+01:00`, which Go and Python write.
  static func milliseconds(inAnyZone text: String) -> Int64? {
    let zone = text.suffix("+00:00".count)
    guard zone.first == "+" || zone.first == "-" else { return milliseconds(text) }
    guard let local = milliseconds("\(text.dropLast(zone.count))Z") else { return nil }
    guard let offset = milliseconds("1970-01-01T\(zone.dropFirst()):00Z") else { return nil }
    return zone.first == "+" ? local - offset : local + offset
  }
}
