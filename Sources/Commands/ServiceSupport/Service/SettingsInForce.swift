import InsightCore
import LeaseholdSettings
import PKI
import Synchronization

/// The settings with which a service runs, and how its config file differs from them.
final class SettingsInForce<Settings: ServiceSettings>: Sendable {
  private struct State {
    var values: [String: [String]]
    /// The last comparison. It holds until the file or the values change.
    var compared: (stamp: FileStamp?, outcome: Result<SettingsChange, SettingsError>)?
  }

  /// A member that has data ignores these, and the manual tells to change them while it runs.
  private static var firstStartSettings: Set<String> {
    ["initial-cluster", "initial-cluster-state", "initial-cluster-token", "force-new-cluster"]
  }

  let arguments: [String]
  /// Nil for a service that has only flags and variables.
  let file: String?
  private let state: Mutex<State>

  init(_ raw: RawSettings, arguments: [String]) {
    self.arguments = arguments
    file = raw.places.file
    state = Mutex(State(values: raw.values))
  }

  var values: [String: [String]] {
    get { state.withLock { $0.values } }
    set { state.withLock { $0 = State(values: newValue) } }
  }

  /// Reads the settings again.
  func read() throws(SettingsError) -> RawSettings { try read(replacing: values) }

  /// A file that has lost its content must not remove all caches.
  private func read(replacing values: [String: [String]]) throws(SettingsError) -> RawSettings {
    let raw = try Configuration<Settings>.read(arguments)
    if let fault = raw.emptyFile, !values.isEmpty { throw fault }
    return raw
  }

  /// Nil if the file says what is in force. `hasRefused`: `doctor` reports a wrong file already.
  func difference(hasRefused: Bool) -> Checkup.ConfigDifference? {
    guard let file else { return nil }
    switch compare(file) {
    case .failure(let fault):
      if hasRefused { return nil }
      return .init(
        "\(file) has changed, and cannot be used: \(fault)",
        remedy: "correct the file: with this one, the next reload and the next start fail")
    case .success(let change):
      let waiting = change.waiting.filter { !Self.firstStartSettings.contains($0) }
      let names = change.taken + waiting
      guard !names.isEmpty else { return nil }
      let reload = ContainerImage.isPresent ? "wait a moment" : "reload the service (`systemctl reload`, or SIGHUP)"
      return .init(
        "\(file) differs from the settings in force: \(names.joined(separator: ", "))",
        remedy: waiting.isEmpty ? reload : "restart the service, because no reload changes \(waiting[0])")
    }
  }

  private func compare(_ file: String) -> Result<SettingsChange, SettingsError> {
    let stamp = FileStamp(file)
    return state.withLock { state in
      if let compared = state.compared, compared.stamp == stamp { return compared.outcome }
      let outcome = Result { [values = state.values] () throws(SettingsError) in
        let raw = try read(replacing: values)
        if let fault = raw.faults.first { throw fault }
        return SettingsChange(from: values, to: raw.values, Settings.definitions)
      }
      state.compared = (stamp, outcome)
      return outcome
    }
  }
}
