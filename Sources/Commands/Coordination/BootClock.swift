import Glibc

/// The clock that continues while the machine sleeps, in nanoseconds. It is the same for all processes.
enum BootClock {
  static var now: Int64 {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
  }

  /// Converts an instant. The result is never later than the instant.
  static func time(of instant: ContinuousClock.Instant) -> Int64 {
    let now = now
    let (seconds, attoseconds) = (instant - ContinuousClock.now).components
    return now + seconds * 1_000_000_000 + attoseconds / 1_000_000_000
  }
}
