import LeaseholdSettings

extension RawSettings {
  /// The fault of a config file without any setting, as a power cut or a full disk leaves it. It prevents no start,
  /// because a node can run on its defaults.
  package var emptyFile: SettingsError? {
    guard places.file != nil, values.isEmpty, faults.isEmpty else { return nil }
    return SettingsError(places.located("the file is empty or has no settings: restore it, or write them into it", []))
  }
}
