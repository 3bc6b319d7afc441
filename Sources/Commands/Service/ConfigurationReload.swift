import Logging
import Settings

/// Reads a service's configuration again on SIGHUP, and changes what can change without a restart. If anything in the
/// configuration is wrong, nothing changes.
struct ConfigurationReload<Settings: ServiceSettings>: Sendable {
  let arguments: [String]
  /// The configuration with which the service was started.
  let start: Configuration<Settings>
  let log: ServiceLog
  let reporter: ServiceReporter
  /// Applies the settings that may change while the service runs.
  let use: @Sendable (Configuration<Settings>) async throws -> Void

  private var logger: Logger { log.logger }

  /// Serves the requests until the task is cancelled.
  func run(_ requests: ReloadRequests) async {
    var current = start.raw.values
    for await _ in requests.all {
      reporter.reloading()
      reporter.reloaded(fault: await reload(&current))
    }
  }

  /// - Parameter current: the settings in use.
  /// - Returns: why nothing was changed; nil if the configuration is in use.
  private func reload(_ current: inout [String: [String]]) async -> String? {
    for fault in log.outputs.reopenFiles() {
      logger.error("a log file cannot be opened again", metadata: ["reason": "\(fault)"])
    }
    let configuration: Configuration<Settings>
    switch Self.read(arguments) {
    case .failure(let refusal):
      for fault in refusal.faults {
        logger.error("the new configuration is not used, nothing has changed: \(fault)")
      }
      return refusal.faults[0].description
    case .success(let read): configuration = read
    }
    for warning in configuration.raw.warnings { logger.warning("\(warning)") }
    let change = SettingsChange(from: current, to: configuration.raw.values, Settings.definitions)
    if !change.taken.isEmpty {
      do { try await use(configuration) } catch is CancellationError {
        // The service stops.
        return nil
      } catch {
        logger.error("the configuration is used only in part: \(error)")
        return "\(error)"
      }
    }
    current = change.result
    // The lines below are written if either the old level or the new one permits.
    let level = configuration.settings.logLevel.forLogger
    log.outputs.level = min(log.outputs.level, level)
    tell(change)
    log.outputs.level = level
    return nil
  }

  private struct Refusal: Error { var faults: [SettingsError] }

  private static func read(_ arguments: [String]) -> Result<Configuration<Settings>, Refusal> {
    do throws(SettingsError) {
      let raw = try Configuration<Settings>.read(arguments)
      let faults = Configuration<Settings>.faults(in: raw)
      return faults.isEmpty ? .success(try Configuration(raw)) : .failure(Refusal(faults: faults))
    } catch {
      return .failure(Refusal(faults: [error]))
    }
  }

  private func tell(_ change: SettingsChange) {
    if change.isEmpty {
      let hasFile = start.raw.places.file != nil
      return logger.info(
        hasFile
          ? "the configuration was read again and has not changed"
          : "there is no config file to read again; flags and variables apply after a restart")
    }
    if !change.taken.isEmpty {
      logger.info(
        "the configuration was read again", metadata: ["changed": "\(change.taken.joined(separator: ", "))"])
    }
    if !change.waiting.isEmpty {
      logger.warning(
        "changed settings apply after a restart",
        metadata: ["settings": "\(change.waiting.joined(separator: ", "))"])
    }
  }
}
