import Primitives

/// A moment by the wall clock, which dates files and uses. It may jump, so no wait or pause goes by it.
package struct WallTime: Hashable, Sendable {
  /// Since 1970.
  package let milliseconds: Int64

  package init(milliseconds: Int64) { self.milliseconds = milliseconds }
}

/// One moment on both clocks.
package struct Instant: Sendable {
  package let wall: WallTime
  package let steady: MonotonicTime

  package init(wall: WallTime, steady: MonotonicTime) {
    self.wall = wall
    self.steady = steady
  }

  /// What turns a time of the monotonic clock into a wall time.
  var shiftMilliseconds: Int64 { wall.milliseconds - steady.milliseconds }
}

/// The time before a piece of work may be repeated.
package struct Pause: Sendable {
  /// Nil before the first pause.
  package private(set) var end: MonotonicTime?

  package init() {}

  package func isOver(at now: MonotonicTime) -> Bool { end.map { $0 <= now } ?? true }

  package mutating func begin(milliseconds: Int64, at now: MonotonicTime) {
    end = now.advanced(byMilliseconds: milliseconds)
  }

  /// The pause is `share` times as long as the work that has just ended, which bounds its part of a processor.
  package mutating func begin(
    afterWorkSince begun: MonotonicTime, share: Int64, atLeastMilliseconds least: Int64 = 0, at now: MonotonicTime
  ) {
    begin(milliseconds: max(least, share * (now.milliseconds - begun.milliseconds)), at: now)
  }
}
