/// One setting of a cache, for its parser, the help, the manual and the schema of the config file.
package struct CacheSetting: Sendable {
  package let name: String
  /// `duration`, `text`, `list` and so on, or the possible words with `|` between them.
  package let kind: String
  package let standard: String
  package let help: String

  package init(_ name: String, _ kind: String, _ standard: String, _ help: String) {
    (self.name, self.kind, self.standard, self.help) = (name, kind, standard, help)
  }

  /// The help with the possible words and the default.
  package var text: String {
    let words = kind.contains("|") ? "\(kind.replacing("|", with: ", ")); " : ""
    return "\(help) (\(words)default: \(standard))"
  }
}
