import FoundationEssentials

extension Date {
  /// 0 for a date that is not a number, or is out of range.
  var millisecondsSince1970: Int64 { Int64(exactly: (timeIntervalSince1970 * 1_000).rounded(.down)) ?? 0 }
}
