import Glibc
import HostSupport
import Synchronization

/// The names in /etc/passwd. `getpwuid` may wait for a directory server without a bound, which an event loop must not.
enum UserNames {
  private static let path = "/etc/passwd"
  private static let known = Mutex<(names: [UInt32: String], version: [Int]?)>(([:], nil))

  private static let usualOverflowUser: UInt32 = 65_534
  private static let maxMapBytes = 16_384

  /// The number that the kernel reports for all users whom this process's user namespace does not map. Nil if it
  /// certainly maps them all.
  private static let overflowUser: UInt32? = {
    // Each line has the first user inside, the first user outside, and their count.
    let mappedCount = numbers(in: "/proc/self/uid_map").compactMap(\.last).map { UInt64($0) }.reduce(0, +)
    guard mappedCount < UInt32.max else { return nil }
    return numbers(in: "/proc/sys/kernel/overflowuid").first?.first ?? usualOverflowUser
  }()

  /// The number itself for a user that the file does not have. Nil if the number may stand for any user.
  static func name(of user: UInt32) -> String? {
    guard user != overflowUser else { return nil }
    let version = versionOfFile()
    return known.withLock { known in
      if known.version != version || known.names.isEmpty { known = (read(), version) }
      return known.names[user] ?? String(user)
    }
  }

  /// Changes with the file, so that a user who was just added or renamed has the right name.
  private static func versionOfFile() -> [Int]? {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    return [Int(truncatingIfNeeded: status.st_ino), status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec]
  }

  /// The numbers in each line. Empty if /proc hides the file.
  private static func numbers(in path: String) -> [[UInt32]] {
    let text = (try? WholeFile.text(path, maxBytes: maxMapBytes)) ?? ""
    return text.split(separator: "\n").map { line in line.split(separator: " ").compactMap { UInt32($0) } }
  }

  private static func read() -> [UInt32: String] {
    guard let file = fopen(path, "re") else { return [:] }
    defer { fclose(file) }
    var names: [UInt32: String] = [:]
    while let entry = fgetpwent(file)?.pointee {
      if names[entry.pw_uid] == nil { names[entry.pw_uid] = String(cString: entry.pw_name) }
    }
    return names
  }
}
