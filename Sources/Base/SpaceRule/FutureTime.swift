/// A wall time that the clock has not reached, because it was set back. As a last use, it would rank after all real ones.
package enum FutureTime {
  /// Clocks of machines differ, and NTP corrects them in small steps. A time that is less ahead is taken as it is.
  package static let toleranceMilliseconds: Int64 = 60_000
  /// More than any time of a file.
  private static let offsetMilliseconds: Int64 = 1 << 52

  package static func isAhead(_ time: Int64, of now: Int64, by tolerance: Int64 = toleranceMilliseconds) -> Bool {
    time > now + tolerance
  }

  /// For a use that nothing else dates. Such uses rank before all others, and keep their order among each other.
  package static func rank(of time: Int64) -> Int64 { time - offsetMilliseconds }
}
