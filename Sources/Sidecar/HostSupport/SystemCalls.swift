import Glibc

/// Linux's O_NOATIME, which the C library defines for GNU sources only.
package let keepsAccessTime: Int32 = 0o1_000_000

/// The system's text for an `errno`.
package func describe(_ code: Int32) -> String { String(cString: strerror(code)) }

/// Milliseconds on the monotonic clock.
package func monotonicMilliseconds() -> Int64 { SidecarClock.system.monotonicMilliseconds() }

/// Milliseconds since 1970.
package func wallMilliseconds() -> Int64 { SidecarClock.system.wallMilliseconds() }
