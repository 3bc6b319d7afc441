import Glibc

/// Linux's O_NOATIME, which the C library defines for GNU sources only.
package let keepsAccessTime: Int32 = 0o1_000_000

/// A failed system call.
package struct SystemError: Error, CustomStringConvertible {
  package let code: Int32

  package init(_ code: Int32 = errno) { self.code = code }

  package var description: String { describe(code) }
}

/// The system's text for an `errno`.
package func describe(_ code: Int32) -> String { String(cString: strerror(code)) }

/// Milliseconds on the monotonic clock, which goes on while the machine is suspended.
package func monotonicMilliseconds() -> Int64 { milliseconds(on: CLOCK_BOOTTIME) }

/// Milliseconds since 1970.
package func wallMilliseconds() -> Int64 { milliseconds(on: CLOCK_REALTIME) }

private func milliseconds(on clock: clockid_t) -> Int64 {
  var time = timespec()
  guard clock_gettime(clock, &time) == 0 else { preconditionFailure("the system has no clock \(clock)") }
  return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
}

/// The absolute path without symbolic links; nil if it does not exist.
package func realPath(_ path: String) -> String? {
  guard let resolved = realpath(path, nil) else { return nil }
  defer { free(resolved) }
  return String(cString: resolved)
}

/// Like `realPath`, but the end of the path need not exist.
package func resolvedPath(_ path: String) -> String {
  if let whole = realPath(path.isEmpty ? "." : path) { return whole }
  guard let name = path.split(separator: "/").last else { return path }
  let folder = resolvedPath(String(path[..<name.startIndex]))
  return folder == "/" ? "/\(name)" : "\(folder)/\(name)"
}
