import Primitives

/// The share of time during which a loop was busy, over windows of at least one second.
struct BusyRatio {
  private static let windowNanoseconds: Int64 = 1_000_000_000

  private var windowStart: MonotonicTime
  private var busyNanoseconds: Int64 = 0
  private var last = 0.0

  init(openedAt now: MonotonicTime) { windowStart = now }

  /// Adds one turn's work and returns the ratio of the last complete window.
  mutating func note(from start: MonotonicTime, to end: MonotonicTime) -> Double {
    busyNanoseconds += end.nanoseconds - start.nanoseconds
    let elapsed = end.nanoseconds - windowStart.nanoseconds
    if elapsed >= Self.windowNanoseconds {
      last = Double(busyNanoseconds) / Double(elapsed)
      windowStart = end
      busyNanoseconds = 0
    }
    return last
  }
}
