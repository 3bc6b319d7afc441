import HostSupport
import JanitorCore
import Primitives

extension WallTime {
  package static var now: WallTime { WallTime(milliseconds: wallMilliseconds()) }
}

extension Instant {
  package static var now: Instant { Instant(wall: .now, steady: steadyNow) }

  package static var steadyNow: MonotonicTime {
    MonotonicTime(nanoseconds: 0).advanced(byMilliseconds: monotonicMilliseconds())
  }
}

extension Pause {
  package var isOver: Bool { isOver(at: Instant.steadyNow) }

  /// Negative once it is over.
  package var leftMilliseconds: Int64 { end.map { $0.milliseconds - monotonicMilliseconds() } ?? 0 }

  /// A pause from now on.
  package init(milliseconds: Int64) {
    self.init()
    begin(milliseconds: milliseconds, at: Instant.steadyNow)
  }

  /// The pause after work that has just ended.
  package init(afterWorkSince begun: MonotonicTime, share: Int64, atLeastMilliseconds least: Int64 = 0) {
    self.init()
    begin(afterWorkSince: begun, share: share, atLeastMilliseconds: least, at: Instant.steadyNow)
  }
}
