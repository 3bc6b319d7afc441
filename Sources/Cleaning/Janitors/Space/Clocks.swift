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

  /// The pause after work that has just ended.
  package init(afterWorkSince begun: MonotonicTime, share: Int64, atLeastMilliseconds least: Int64 = 0) {
    self.init()
    begin(afterWorkSince: begun, share: share, atLeastMilliseconds: least, at: Instant.steadyNow)
  }
}
