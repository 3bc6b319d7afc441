import CommandSupport
import FoundationEssentials
import LeaseholdSettings

extension Console {
  /// Warns on standard error, because scripts compare the standard output.
  package static func warn(_ text: String) { complain("Warning: \(text.printable)") }

  /// For a server that takes its settings only as flags.
  package static func warnOfUnreadVariables() {
    for warning in UnreadVariables(ProcessInfo.processInfo.environment).warnings() { warn(warning) }
  }
}
