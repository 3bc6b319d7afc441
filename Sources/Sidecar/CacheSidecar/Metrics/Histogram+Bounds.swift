import ServerMetrics

extension Histogram {
  /// Seconds from an event to the next step: from milliseconds to minutes.
  static let lagBounds = [0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 60, 600, 3_600]
  /// Seconds that something was not used: from a minute to three months.
  static let idleBounds: [Double] = [60, 600, 3_600, 21_600, 86_400, 259_200, 604_800, 1_209_600, 2_592_000, 7_776_000]
}
