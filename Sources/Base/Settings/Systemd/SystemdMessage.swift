/// A message to systemd in the protocol of sd_notify(3): lines of the form `NAME=value`.
package struct SystemdMessage: Hashable, Sendable {
  package private(set) var text: String

  private init(_ lines: [String]) { text = lines.joined(separator: "\n") }

  /// The start or a reload has finished.
  package static func ready(_ status: String) -> SystemdMessage { SystemdMessage(["READY=1", line(of: status)]) }

  package static func status(_ status: String) -> SystemdMessage { SystemdMessage([line(of: status)]) }

  /// The start makes progress, so it may take this much longer.
  package static func progress(_ status: String, extensionMilliseconds: Int64) -> SystemdMessage {
    SystemdMessage([line(of: status), "EXTEND_TIMEOUT_USEC=\(extensionMilliseconds * 1_000)"])
  }

  /// - Parameter nanoseconds: the time on the monotonic clock.
  package static func reloading(atNanoseconds nanoseconds: Int64) -> SystemdMessage {
    SystemdMessage(["RELOADING=1", "MONOTONIC_USEC=\(nanoseconds / 1_000)", line(of: "reading the configuration")])
  }

  package static let stopping = SystemdMessage(["STOPPING=1", line(of: "stopping")])
  package static let alive = SystemdMessage(["WATCHDOG=1"])

  /// A status is one line.
  private static func line(of status: String) -> String {
    "STATUS=" + status.split(whereSeparator: \.isNewline).joined(separator: " ")
  }
}
