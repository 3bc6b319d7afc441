/// A set of ASCII characters, to search for any of them in one pass.
struct ByteSet {
  private var low: UInt64 = 0
  private var high: UInt64 = 0

  init(_ characters: StaticString) {
    characters.withUTF8Buffer { bytes in
      for byte in bytes { if byte < 64 { low |= 1 << UInt64(byte) } else { high |= 1 << UInt64(byte & 63) } }
    }
  }

  func contains(_ byte: UInt8) -> Bool {
    byte < 128 && ((byte < 64 ? low : high) >> UInt64(byte & 63)) & 1 == 1
  }
}

/// Reads a log line in place. Positions are offsets in the span.
extension Span where Element == UInt8 {
  /// The first position of this byte from `start` on.
  func firstPlace(of byte: UInt8, from start: Int) -> Int? {
    let place = place(from: start, before: count) { $0 == byte }
    return place < count ? place : nil
  }

  /// The first position of one of these bytes, or the end of the range.
  func firstPlace(of bytes: ByteSet, in range: Range<Int>) -> Int {
    place(from: range.lowerBound, before: range.upperBound) { bytes.contains($0) }
  }

  /// The hot loop: every byte of a line is compared here, some of them several times.
  @inline(__always)
  private func place(from start: Int, before end: Int, _ isMeant: (UInt8) -> Bool) -> Int {
    precondition(start >= 0 && end <= count, "a range outside of the line")
    return withUnsafeBufferPointer { bytes in
      var place = start
      while place < end, !isMeant(bytes[place]) { place &+= 1 }
      return place
    }
  }

  func hasText(_ text: StaticString, at start: Int) -> Bool {
    let length = text.utf8CodeUnitCount
    guard start >= 0, start + length <= count else { return false }
    let bytes = text.utf8Start
    for offset in 0..<length where self[start + offset] != bytes[offset] { return false }
    return true
  }

  func isText(_ text: StaticString, _ range: Range<Int>) -> Bool {
    range.count == text.utf8CodeUnitCount && hasText(text, at: range.lowerBound)
  }

  /// The word at `place`, after any spaces. `place` moves to its end. Empty at the end of the line.
  func word(_ place: inout Int) -> Range<Int> {
    while place < count, self[place] == UInt8(ascii: " ") { place += 1 }
    let start = place
    place = firstPlace(of: UInt8(ascii: " "), from: start) ?? Swift.max(start, count)
    return start..<place
  }

  /// The end of a quoted string: its closing quote, or the end of a truncated line. A quote after a backslash is part
  /// of the string.
  func endOfQuoted(from start: Int) -> Int {
    var place = start
    while place < count {
      place = firstPlace(of: Self.quotesAndBackslashes, in: place..<count)
      if place == count || self[place] == UInt8(ascii: "\"") { return place }
      place += 2
    }
    return count
  }

  /// The position after `[TIME]`. The brackets of a process ID (`haproxy[77]:`) have no space before them.
  func endOfTime() -> Int? {
    var place = 0
    while let bracket = firstPlace(of: UInt8(ascii: "["), from: place) {
      if bracket == 0 || self[bracket - 1] == UInt8(ascii: " ") {
        return firstPlace(of: UInt8(ascii: "]"), from: bracket).map { $0 + 1 }
      }
      place = bracket + 1
    }
    return nil
  }

  private static var quotesAndBackslashes: ByteSet { ByteSet("\"\\") }

  func copy(_ range: Range<Int>) -> [UInt8] {
    extracting(range).withUnsafeBufferPointer { Array($0) }
  }

  /// An unsigned number with at most 18 digits.
  func decimal(_ range: Range<Int>) -> Int64? {
    guard (1...18).contains(range.count) else { return nil }
    var value: Int64 = 0
    for place in range {
      let digit = self[place] &- UInt8(ascii: "0")
      guard digit < 10 else { return nil }
      value = value * 10 + Int64(digit)
    }
    return value
  }

  /// Parses the status of an answer. Returns 0 for a request that was never answered, which Squid writes as `000`,
  /// HAProxy as `-1`, Envoy as `0` and Traefik as `-`.
  func status(_ range: Range<Int>) -> Int? {
    if let status = decimal(range) { return status == 0 || (100...999).contains(status) ? Int(status) : nil }
    return isText("-1", range) || isText("-", range) ? 0 : nil
  }

  /// Whether this looks like a method: 1 to 20 uppercase letters and dashes (WebDAV's methods are long).
  func isMethod(_ range: Range<Int>) -> Bool {
    guard (1...20).contains(range.count) else { return false }
    for place in range where !self[place].isUpperCaseLetter && self[place] != UInt8(ascii: "-") { return false }
    return self[range.lowerBound] != UInt8(ascii: "-")
  }

  func method(_ range: Range<Int>) -> AccessLogLine.Method {
    if isText("GET", range) { return .get }
    if isText("PUT", range) { return .put }
    if isText("HEAD", range) { return .head }
    if isText("POST", range) { return .post }
    return isText("DELETE", range) ? .delete : .other
  }
}

extension UInt8 {
  package var isUpperCaseLetter: Bool { self &- UInt8(ascii: "A") < 26 }
  package var isDigit: Bool { self &- UInt8(ascii: "0") < 10 }
}
