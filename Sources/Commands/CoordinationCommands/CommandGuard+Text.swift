import CoordinationCore
import LeaseholdNodeAccess

extension CommandGuard.Notice {
  private static let maxNamedProcesses = 10

  var text: String {
    switch self {
    case .overdue: "stopping the command, because its lease was not renewed in time"
    case .guardKilled: "stopping all processes of the command, because its guard was killed"
    case .wrapperEnded: "stopping the command, because the leasehold process that started it has died"
    case .waiting(let left, let milliseconds):
      "the command has ended; waiting up to \(Self.rounded(milliseconds)) for what it has left: \(Self.names(left))"
    case .leaving(let left): "no longer waiting for these processes, which keep running: \(Self.names(left))"
    case .killing(let left): "killing the processes that have not stopped in time: \(Self.names(left))"
    case .outOfReach(let left):
      "waiting for processes of another user, to which leasehold cannot send a signal: \(Self.names(left)); "
        + "to avoid this, run leasehold itself with sudo"
    }
  }

  private static func rounded(_ milliseconds: Int64) -> String {
    Duration.seconds((milliseconds + 999) / 1_000).settingText
  }

  private static func names(_ processes: [Descendants.Process]) -> String {
    let named = processes.prefix(maxNamedProcesses).map { "\($0.id) (\($0.name))" }.joined(separator: ", ")
    return processes.count > maxNamedProcesses ? "\(named) and \(processes.count - maxNamedProcesses) more" : named
  }
}
