import LeaseholdSettings
import Logging

/// The log of a service. Its level can change while the service runs.
package struct ServiceLog: Sendable {
  package let logger: Logger
  let outputs: LogOutputs

  /// Opens the outputs. Call it once in a process. With `isForPeople`, each message is a sentence with its details below it.
  package init(_ level: NodeSettings.LogLevel, _ logging: NodeSettings.Logging, isForPeople: Bool = false)
    throws(SettingsError)
  {
    let outputs = try LogOutputs(logging.outputs)
    let format = logging.format
    LoggingSystem.bootstrap { NodeLogHandler($0, outputs, format, isForPeople: isForPeople) }
    outputs.level = level.forLogger
    self.outputs = outputs
    logger = Logger(label: "leasehold")
  }
}

extension NodeSettings.LogLevel {
  var forLogger: Logger.Level {
    switch self {
    case .debug: .debug
    case .info: .info
    case .warn: .warning
    case .error: .error
    case .panic, .fatal: .critical
    }
  }
}
