import Glibc
import Primitives

/// The clock that continues while the machine sleeps. It is the same for all processes.
enum BootClock {
  private static let secondNanoseconds: Int64 = 1_000_000_000

  static var now: MonotonicTime {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return MonotonicTime(nanoseconds: Int64(time.tv_sec) * secondNanoseconds + Int64(time.tv_nsec))
  }

  /// Converts an instant. The result is never later than the instant.
  static func time(of instant: ContinuousClock.Instant) -> MonotonicTime {
    let now = now
    let (seconds, attoseconds) = (instant - ContinuousClock.now).components
    return MonotonicTime(nanoseconds: now.nanoseconds + seconds * secondNanoseconds + attoseconds / 1_000_000_000)
  }

  /// Converts a time from /proc.
  static func time(ofTicks ticks: Int64) -> MonotonicTime {
    MonotonicTime(nanoseconds: ticks * (secondNanoseconds / Int64(sysconf(Int32(_SC_CLK_TCK)))))
  }

  /// Never zero, which would switch a timer off.
  static func timerValue(of time: MonotonicTime) -> timespec {
    let nanoseconds = max(1, time.nanoseconds)
    return timespec(tv_sec: Int(nanoseconds / secondNanoseconds), tv_nsec: Int(nanoseconds % secondNanoseconds))
  }
}
