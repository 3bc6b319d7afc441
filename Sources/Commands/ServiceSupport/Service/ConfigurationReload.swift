import HostSupport
import LeaseholdSettings
import Logging
import PKI

/// Reads a service's configuration again on SIGHUP, and in the container image also when its file has changed. It
/// changes what can change without a restart. If anything in the configuration is wrong, nothing changes.
struct ConfigurationReload<Settings: ServiceSettings>: Sendable {
  private static var pollMilliseconds: Int64 { 500 }
  private static var quietPolls: Int { 8 }

  let inForce: SettingsInForce<Settings>
  let log: ServiceLog
  let reporter: ServiceReporter
  /// Applies the settings that may change while the service runs.
  let use: @Sendable (Configuration<Settings>) async throws -> Void

  private var logger: Logger { log.logger }

  /// Serves the requests until the task is cancelled.
  func run(_ requests: ReloadRequests) async {
    async let following: Void = followFile(requests)
    for await _ in requests.all {
      reporter.reloading()
      reporter.reloaded(fault: await reload())
    }
    await following
  }

  /// A container gets no signal when its file changes. A file is read once it has stayed the same for one poll.
  private func followFile(_ requests: ReloadRequests) async {
    guard ContainerImage.isPresent, let file = inForce.file else { return }
    var files = FollowedFiles([file], patientLooks: 0) { requests.add() }
    // It may have changed during the start.
    if inForce.difference(hasRefused: false) != nil { requests.add() }
    let poll = FilePoll([file], intervalMilliseconds: Self.pollMilliseconds, quietPolls: Self.quietPolls)
    while (try? await poll.pause()) != nil {
      if files.look() == .used { poll.reset() }
    }
  }

  /// - Returns: why nothing was changed; nil if the configuration is in use.
  private func reload() async -> String? {
    for fault in log.outputs.reopenFiles() {
      logger.error("a log file cannot be opened again", metadata: ["reason": "\(fault)"])
    }
    let configuration: Configuration<Settings>
    switch read() {
    case .failure(let refusal):
      for fault in refusal.faults {
        logger.error("the new configuration is not used, nothing has changed: \(fault)")
      }
      return refusal.faults[0].description
    case .success(let read): configuration = read
    }
    for warning in configuration.raw.warnings { logger.warning("\(warning)") }
    let change = SettingsChange(from: inForce.values, to: configuration.raw.values, Settings.definitions)
    if !change.taken.isEmpty {
      do { try await use(configuration) } catch is CancellationError {
        // The service stops.
        return nil
      } catch {
        logger.error("the configuration is used only in part: \(error)")
        return "\(error)"
      }
    }
    inForce.values = change.result
    // The lines below are written if either the old level or the new one permits.
    let level = configuration.settings.logLevel.forLogger
    log.outputs.level = min(log.outputs.level, level)
    tell(change)
    log.outputs.level = level
    return nil
  }

  private struct Refusal: Error { var faults: [SettingsError] }

  private func read() -> Result<Configuration<Settings>, Refusal> {
    do throws(SettingsError) {
      let raw = try inForce.read()
      let faults = raw.emptyFile.map { [$0] } ?? Configuration<Settings>.faults(in: raw)
      return faults.isEmpty ? .success(try Configuration(raw)) : .failure(Refusal(faults: faults))
    } catch {
      return .failure(Refusal(faults: [error]))
    }
  }

  private func tell(_ change: SettingsChange) {
    if change.isEmpty {
      let hasFile = inForce.file != nil
      return logger.info(
        hasFile
          ? "the configuration was read again and has not changed"
          : "there is no config file to read again; flags and variables apply after a restart")
    }
    if !change.taken.isEmpty {
      logger.info(
        "the configuration was read again, and these changes are in force",
        metadata: ["changed": "\(change.taken.joined(separator: ", "))"])
    }
    if !change.waiting.isEmpty {
      logger.warning(
        "changed settings apply after a restart",
        metadata: ["settings": "\(change.waiting.joined(separator: ", "))"])
    }
  }
}
