import Glibc
import NIOCore
import Synchronization

/// The names in /etc/passwd. `getpwuid` may wait for a directory server without a bound, which an event loop must not.
enum UserNames {
  private static let keptTime = TimeAmount.seconds(10)
  private static let known = Mutex<(names: [UInt32: String], until: NIODeadline)>(([:], .distantPast))

  /// The number itself for a user that the file does not have.
  static func name(of user: UInt32) -> String {
    known.withLock { known in
      if known.until <= .now() { known = (read(), .now() + keptTime) }
      return known.names[user] ?? String(user)
    }
  }

  private static func read() -> [UInt32: String] {
    guard let file = fopen("/etc/passwd", "re") else { return [:] }
    defer { fclose(file) }
    var names: [UInt32: String] = [:]
    while let entry = fgetpwent(file)?.pointee {
      if names[entry.pw_uid] == nil { names[entry.pw_uid] = String(cString: entry.pw_name) }
    }
    return names
  }
}
