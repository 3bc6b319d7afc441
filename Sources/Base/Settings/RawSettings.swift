/// Raw values by setting name, with the warnings about them.
package struct RawSettings: Sendable {
  /// The given values as text; flags are "true" or "false". Defaults are not included.
  package var values: [String: [String]] = [:]
  package var warnings: [String] = []
  /// What is wrong in the config file, in the order of its lines.
  package private(set) var faults: [SettingsError] = []
  package var places = SettingPlaces()
  package var wantsHelp = false
  package var wantsVersion = false
  /// Settings that are given, but whose values cannot be read.
  private var unreadable: Set<String> = []

  package init() {}

  /// - Parameter name: the setting that is wrong.
  mutating func note(_ fault: SettingsError, of name: String) {
    faults.append(fault)
    unreadable.insert(name)
  }

  /// All faults: those of the config file, and those that `judge` finds. `judge` is called again without the settings
  /// that its error names, until it finds nothing more. Errors that only follow from missing settings are dropped.
  package func faults(judge: (RawSettings) throws(SettingsError) -> Void) -> [SettingsError] {
    var rest = self
    var found = faults
    var blamed = unreadable
    while true {
      do throws(SettingsError) {
        try judge(rest)
        return found
      } catch {
        let named = SettingPlaces.settings(namedIn: error.description)
        if blamed.isDisjoint(with: named) { found.append(error) }
        let given = named.filter { rest.values[$0] != nil }
        if given.isEmpty { return found }
        blamed.formUnion(named)
        for name in given { rest.values[name] = nil }
      }
    }
  }
}
