/// The lines of the config file that give the settings, so that messages can name them.
package struct SettingPlaces: Sendable {
  /// Nil without a config file.
  package private(set) var file: String?
  /// By the flag's name. A cache is `cache NAME`, a setting of its policy `cache NAME SETTING`.
  private var lines: [String: Int] = [:]

  package init(file: String? = nil) { self.file = file }

  /// - Parameter key: the key of the setting in the file.
  mutating func note(_ name: String, _ key: YAMLNode) {
    if lines[name] == nil { lines[name] = key.line }
  }

  /// Adds file and line of the first setting that the text names as `--NAME`. Without a config file, returns the text.
  package func located(_ text: String) -> String {
    located(text, Self.settings(namedIn: text))
  }

  /// Adds file and line of the first of these settings that the file gives.
  package func located(_ text: String, _ names: [String]) -> String {
    guard let file else { return text }
    let line = names.lazy.compactMap { lines[$0] }.first
    return line.map { "\(file):\($0): \(text)" } ?? "\(file): \(text)"
  }

  package func located(_ error: SettingsError) -> SettingsError { SettingsError(located(error.description)) }

  /// Sorts errors by their lines in the config file. Errors without a line come first.
  package func inOrder(_ errors: [SettingsError]) -> [SettingsError] {
    let start = (file?.count ?? 0) + 1
    func line(_ error: SettingsError) -> Int {
      Int(error.description.dropFirst(start).prefix { $0 != ":" && $0 != "," }) ?? 0
    }
    return errors.enumerated().sorted { (line($0.element), $0.offset) < (line($1.element), $1.offset) }.map(\.element)
  }

  /// Every message writes a setting's name as the flag.
  static func settings(namedIn text: String) -> [String] {
    text.matches(of: /--([a-z][a-z0-9-]*)/).map { String($0.output.1) }
  }
}
