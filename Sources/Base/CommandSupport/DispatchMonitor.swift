import CLinux
import Glibc

// Once a second, libdispatch opens /proc/TID/stat for each of its threads, to count those that can run. It crashes the
// process if it cannot open that file: without /proc, with the /proc of another PID namespace, or when no descriptor is
// left. It does accept a file that it cannot read, and then counts the thread as blocked.

/// Not -1, which is the only result that libdispatch takes for a failure. Each call with it fails.
private let unreadableDescriptor: Int32 = -2

/// The programs are linked with `--wrap=open`, which sends the calls of all code in them here.
@_cdecl("__wrap_open")
public func openSparingDispatch(_ path: UnsafePointer<CChar>, _ flags: Int32, _ mode: UInt32) -> Int32 {
  let descriptor = leasehold_unwrapped_open(path, flags, mode)
  guard descriptor == -1, isCallOfDispatch(path, flags) else { return descriptor }
  return unreadableDescriptor
}

/// Leasehold's own calls have `O_CLOEXEC`.
private func isCallOfDispatch(_ path: UnsafePointer<CChar>, _ flags: Int32) -> Bool {
  guard flags == O_RDONLY | O_NONBLOCK else { return false }
  return strncmp(path, "/proc/", "/proc/".utf8.count) == 0
}
