/// The variables that tell a service where and how often it reports to systemd.
package struct SystemdEnvironment: Hashable, Sendable {
  /// The bytes of `sun_path`; nil if nobody listens. An abstract socket's name begins with a zero byte.
  package private(set) var socketName: [UInt8]?
  /// Systemd restarts a service that has not reported for this long; nil without a watchdog.
  package private(set) var watchdogMilliseconds: Int64?

  /// The longest name that fits into `sun_path`, with the zero byte at its end.
  private static let maxNameBytes = 107

  /// - Parameter processID: this process's ID. The watchdog may be meant for another process.
  package init(_ environment: [String: String], processID: Int32) {
    guard var name = environment["NOTIFY_SOCKET"].map({ Array($0.utf8) }), let first = name.first,
      (2...Self.maxNameBytes).contains(name.count), first == UInt8(ascii: "/") || first == UInt8(ascii: "@")
    else { return }
    if first == UInt8(ascii: "@") { name[0] = 0 }
    socketName = name
    guard let microseconds = environment["WATCHDOG_USEC"].flatMap({ Int64($0) }), microseconds >= 1_000 else { return }
    if let meant = environment["WATCHDOG_PID"], Int32(meant) != processID { return }
    watchdogMilliseconds = microseconds / 1_000
  }
}
