import Glibc
import SystemCalls

/// The systemd that has the unit of a `leasehold watch`.
package enum UnitScope: Sendable {
  case system
  case user

  /// Root often cannot log in, and then has no systemd of its own.
  package static var ofNewUnits: UnitScope { geteuid() == 0 ? .system : .user }

  /// Earlier releases gave root a user unit too.
  package init(of unit: String) { self = realPath("\(Self.user.folder)/\(unit)") == nil ? .ofNewUnits : .user }

  package var folder: String {
    guard self == .user else { return "/etc/systemd/system" }
    let given = Self.variable("XDG_CONFIG_HOME").flatMap { $0.hasPrefix("/") ? $0 : nil }
    return (given ?? "\(Self.variable("HOME") ?? "")/.config") + "/systemd/user"
  }

  /// `su` and `sudo` do not set the variable by which `systemctl` finds the user's systemd.
  package var systemctl: [String] {
    guard self == .user else { return ["systemctl"] }
    let runtime = "/run/user/\(geteuid())"
    let needsVariable = Self.variable("XDG_RUNTIME_DIR") == nil && realPath(runtime) != nil
    return (needsVariable ? ["env", "XDG_RUNTIME_DIR=\(runtime)"] : []) + ["systemctl", "--user"]
  }

  package func run(_ words: String...) throws(CommandFailure) {
    let command = systemctl + words
    let (succeeded, text) = try ChildProcess.output(of: command)
    if !succeeded { throw CommandFailure("`\(command.joined(separator: " "))` has failed: \(text)") }
  }

  private static func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
}
