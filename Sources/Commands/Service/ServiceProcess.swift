import Glibc
import Settings

/// What `leasehold node` and `leasehold sidecar` have in common: a configuration that can be read again, a log, and
/// reports to systemd.
struct ServiceProcess<Settings: ServiceSettings>: Sendable {
  let arguments: [String]
  let configuration: Configuration<Settings>
  let log: ServiceLog
  let reporter: ServiceReporter

  /// Runs the service until it ends. Errors before its start are one line.
  static func run(
    _ command: String, _ arguments: [String], _ body: (ServiceProcess<Settings>) async throws -> Void
  ) async throws {
    let raw = try Configuration<Settings>.read(arguments)
    if raw.wantsVersion { return print(Leasehold.configuration.version) }
    if raw.wantsHelp { return print(SettingDefinition.helpText(of: command, Settings.definitions)) }
    if let first = raw.faults.first { throw first }
    let configuration = try Configuration<Settings>(raw)
    let log = try ServiceLog(configuration.settings.logLevel, configuration.settings.logging)
    for warning in raw.warnings { log.logger.warning("\(warning)") }
    signal(SIGPIPE, SIG_IGN)
    try await ServiceReporter.report(logger: log.logger) { reporter in
      try await body(
        ServiceProcess(arguments: arguments, configuration: configuration, log: log, reporter: reporter))
    }
  }

  /// Reads the configuration again whenever it is requested, until the returned task is cancelled.
  /// - Parameter use: applies the settings that may change while the service runs.
  func reload(
    on requests: ReloadRequests, _ use: @escaping @Sendable (Configuration<Settings>) async throws -> Void
  ) -> Task<Void, Never> {
    let reload = ConfigurationReload(arguments: arguments, start: configuration, log: log, reporter: reporter, use: use)
    return Task { await reload.run(requests) }
  }
}
