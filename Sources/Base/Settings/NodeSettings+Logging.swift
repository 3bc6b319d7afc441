extension NodeSettings {
  /// The destinations and the format of the log.
  package struct Logging: Sendable, Equatable {
    package enum Output: Sendable, Hashable {
      case standardError
      case standardOutput
      case file(String)
    }

    package enum Format: String, Sendable { case console, json }

    /// In the order given, without duplicates; at least one.
    package var outputs: [Output]
    package var format: Format

    package init(outputs: [Output], format: Format) {
      self.outputs = outputs
      self.format = format
    }
  }

  static func hasExtensiveMetrics(_ values: SettingValues) throws(SettingsError) -> Bool {
    switch values.choice("metrics") {
    case "basic": return false
    case "extensive": return true
    case let other: throw SettingsError("--metrics '\(other)' is neither basic nor extensive")
    }
  }
}

extension NodeSettings.LogLevel {
  /// As in etcd, the case of the level does not matter.
  init(_ values: SettingValues) throws(SettingsError) {
    // A flag of etcd 3.4.
    if values.flag("debug"), values.given("log-level") == nil {
      self = .debug
      return
    }
    let text = values.choice("log-level")
    guard let level = Self(rawValue: text.lowercased()) else {
      throw SettingsError("--log-level '\(text)' is none of debug, info, warn, error, panic, fatal")
    }
    self = level
  }
}

extension NodeSettings.Logging {
  init(_ values: SettingValues) throws(SettingsError) {
    guard values.choice("logger") == "zap" else {
      throw SettingsError("--logger '\(values.text("logger"))' is not zap, and there is no other")
    }
    guard let format = Format(rawValue: values.choice("log-format")) else {
      throw SettingsError("--log-format '\(values.text("log-format"))' is neither console nor json")
    }
    self.format = format
    let names = values.parts(values.given("log-outputs") == nil ? "log-output" : "log-outputs")
    outputs = []
    for name in names {
      let output = try Self.output(name, isAlone: names.count == 1)
      if !outputs.contains(output) { outputs.append(output) }
    }
    if outputs.isEmpty { outputs = [.standardError] }
  }

  /// The output names are etcd's.
  private static func output(_ name: String, isAlone: Bool) throws(SettingsError) -> Output {
    switch name {
    case "default":
      guard isAlone else { throw SettingsError("--log-outputs: 'default' cannot be combined with others") }
      return .standardError
    case "stderr": return .standardError
    case "stdout": return .standardOutput
    case "systemd/journal":
      throw SettingsError("--log-outputs: 'systemd/journal' is not offered: systemd takes what is written to stderr")
    case let path: return .file(path)
    }
  }
}
