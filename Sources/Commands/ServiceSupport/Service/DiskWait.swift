import Glibc
import LogStorage

/// Finds out whether the disk keeps this process from working.
enum DiskWait {
  /// Whether a thread is in an uninterruptible sleep, which nearly always means that it waits for a disk.
  static var isUnderWay: Bool {
    guard let threads = try? POSIXDisk().list("/proc/self/task") else { return false }
    return threads.contains { state(of: $0) == UInt8(ascii: "D") }
  }

  /// The line is `ID (NAME) STATE …`, and the name may contain any characters.
  private static func state(of thread: String) -> UInt8? {
    let file = open("/proc/self/task/\(thread)/stat", O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return nil }
    defer { close(file) }
    var buffer = [UInt8](repeating: 0, count: 512)
    let count = read(file, &buffer, buffer.count)
    guard count > 0, let end = buffer[..<count].lastIndex(of: UInt8(ascii: ")")), end + 2 < count else { return nil }
    return buffer[end + 2]
  }
}
