import CommandSupport
import Glibc
import HostSupport
import LeaseholdSettings

/// What `leasehold node` and `leasehold sidecar` have in common: a configuration that can be read again, a log, and
/// reports to systemd.
package struct ServiceProcess<Settings: ServiceSettings>: Sendable {
  /// Nil if the configuration was made of values, and cannot be read again.
  package let arguments: [String]?
  package let configuration: Configuration<Settings>
  package let log: ServiceLog
  package let reporter: ServiceReporter

  package init(arguments: [String]?, configuration: Configuration<Settings>, log: ServiceLog, reporter: ServiceReporter)
  {
    self.arguments = arguments
    self.configuration = configuration
    self.log = log
    self.reporter = reporter
  }

  /// Runs the service until it ends. Errors before its start are one line.
  package static func run(
    _ command: String, _ given: [String], _ body: (ServiceProcess<Settings>) async throws -> Void
  ) async throws {
    let arguments: [String]
    let raw: RawSettings
    do {
      arguments = try ContainerImage.arguments(given, of: Settings.self)
      raw = try Configuration<Settings>.read(arguments)
    } catch {
      throw error.isUnknownFlag ? CommandFailure(error.description, code: .usage) : error
    }
    if raw.wantsVersion { return print(Version.line) }
    if raw.wantsHelp { return print(SettingDefinition.helpText(of: command, Settings.definitions)) }
    if let first = raw.faults.first { throw first }
    try await run(Configuration<Settings>(raw), from: arguments, body)
  }

  package static func run(
    _ configuration: Configuration<Settings>, from arguments: [String]?, isForPeople: Bool = false,
    _ body: (ServiceProcess<Settings>) async throws -> Void
  ) async throws {
    let log = try ServiceLog(configuration.settings.logLevel, configuration.settings.logging, isForPeople: isForPeople)
    for warning in configuration.raw.warnings { log.logger.warning("\(warning)") }
    if let fault = configuration.raw.emptyFile { log.logger.warning("\(fault)") }
    if arguments != nil, let reason = ContainerImage.announce(configuration.settings.hosted) {
      log.logger.warning("the image's health check cannot find this process: \(reason)")
    }
    signal(SIGPIPE, SIG_IGN)
    try await ServiceReporter.report(logger: log.logger) { reporter in
      try await body(
        ServiceProcess(arguments: arguments, configuration: configuration, log: log, reporter: reporter))
    }
  }

  /// Reads the configuration again whenever it is requested, until the returned task is cancelled.
  /// - Parameter use: applies the settings that may change while the service runs.
  package func reload(
    on requests: ReloadRequests, _ use: @escaping @Sendable (Configuration<Settings>) async throws -> Void
  ) -> Task<Void, Never> {
    guard let arguments else { return Task { for await _ in requests.all {} } }
    let inForce = SettingsInForce<Settings>(configuration.raw, arguments: arguments)
    reporter.compareConfiguration { inForce.difference(hasRefused: $0) }
    let reload = ConfigurationReload(inForce: inForce, log: log, reporter: reporter, use: use)
    return Task(executorPreference: BlockingThreads.shared) { await reload.run(requests) }
  }
}
