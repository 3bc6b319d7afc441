/// Wall time on the event stream: RFC 3339 in UTC with whole seconds, `2026-11-15T16:30:00Z`.
package enum TimestampText {
  private static let millisecondsPerDay: Int64 = 86_400_000
  private static let length = 20

  /// `milliseconds` since 1970, rounded down to a second and clamped to the years 0 to 9999.
  package static func text(milliseconds: Int64) -> String {
    var bytes: [UInt8] = []
    append(milliseconds: milliseconds, to: &bytes)
    return String(decoding: bytes, as: UTF8.self)
  }

  static func append(milliseconds: Int64, to bytes: inout [UInt8]) {
    let clamped = min(max(milliseconds, -62_167_219_200_000), 253_402_300_799_000)
    let day = floorDivide(clamped, millisecondsPerDay)
    let second = (clamped - day * millisecondsPerDay) / 1_000
    let date = civil(day: day)
    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: length) { text in
      var start = 0
      func write(_ value: Int64, _ sign: Unicode.Scalar, width: Int = 2) {
        var rest = value
        for place in (start..<start + width).reversed() {
          text.initializeElement(at: place, to: UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10))
          rest /= 10
        }
        text.initializeElement(at: start + width, to: UInt8(ascii: sign))
        start += width + 1
      }
      write(date.year, "-", width: 4)
      write(date.month, "-")
      write(date.day, "T")
      write(second / 3_600, ":")
      write(second / 60 % 60, ":")
      write(second % 60, "Z")
      bytes.append(contentsOf: UnsafeBufferPointer(text))
    }
  }

  private static func floorDivide(_ value: Int64, _ divisor: Int64) -> Int64 {
    value >= 0 ? value / divisor : -((divisor - 1 - value) / divisor)
  }

  // The calendar is computed in eras of 400 years (146,097 days), with years that begin in March, so that the leap day
  // is the last day of its year.

  private static func civil(day: Int64) -> (year: Int64, month: Int64, day: Int64) {
    let shifted = day + 719_468
    let era = floorDivide(shifted, 146_097)
    let dayOfEra = shifted - era * 146_097
    let yearOfEra = (dayOfEra - dayOfEra / 1_460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
    let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
    let marchMonth = (5 * dayOfYear + 2) / 153
    let month = marchMonth < 10 ? marchMonth + 3 : marchMonth - 9
    return (
      year: era * 400 + yearOfEra + (month <= 2 ? 1 : 0), month: month,
      day: dayOfYear - (153 * marchMonth + 2) / 5 + 1
    )
  }
}
