/// Converts values of the config file to the text that a flag would have. YAML has several notations for numbers and
/// booleans, and programs that write YAML use them all.
extension SettingsReader {
  /// Nil if the file gives no value (`name:`, `name: ~`), which is the same as no line.
  func values(
    of node: YAMLNode, _ definition: SettingDefinition, place: String
  ) throws(SettingsError) -> [String]? {
    if Self.isNull(node, definition.kind) { return nil }
    var values: [String] = []
    for text in try texts(of: node, place: place) {
      values.append(try checked(Self.flagText(text, definition.kind), definition, source: place))
    }
    // A YAML list is also accepted for a comma-separated setting.
    return [.list, .urls].contains(definition.kind) ? [values.joined(separator: ",")] : values
  }

  func texts(of node: YAMLNode, place: String) throws(SettingsError) -> [String] {
    if let sequence = node.sequence {
      var texts: [String] = []
      for element in sequence {
        guard let text = element.text else {
          throw SettingsError("\(place): a list of plain values is expected")
        }
        texts.append(text)
      }
      return texts
    }
    guard let text = node.text else { throw SettingsError("\(place): a plain value is expected") }
    return [text]
  }

  /// For text settings a quoted value is always text, even if it is empty.
  private static func isNull(_ node: YAMLNode, _ kind: SettingDefinition.Kind) -> Bool {
    switch kind {
    case .text, .list, .urls, .repeated: node.isNull
    case .flag, .integer, .signedInteger, .milliseconds, .duration: node.text.map(YAMLNode.nulls.contains) ?? false
    }
  }

  /// Text that cannot be parsed is returned unchanged, so that the error message can show it.
  private static func flagText(_ text: String, _ kind: SettingDefinition.Kind) -> String {
    switch kind {
    case .flag:
      switch text.lowercased() {
      case "true", "yes", "y", "on": "true"
      case "false", "no", "n", "off": "false"
      default: text
      }
    case .integer, .signedInteger, .milliseconds: wholeNumber(text).map { String($0) } ?? text
    // As in etcd, a plain number in the config file is in nanoseconds.
    case .duration: wholeNumber(text).map { $0 == 0 ? "0" : "\($0)ns" } ?? text
    case .text, .list, .urls, .repeated: text
    }
  }

  /// Reads `8589934592`, `8_589_934_592`, `0x200000000`, and `8.589934592e+09`, which is how Helm writes numbers of a
  /// million and more.
  private static func wholeNumber(_ text: String) -> Int64? {
    let digits = text.replacing("_", with: "")
    if let number = Int64(digits) { return number }
    for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)] where digits.hasPrefix(prefix) {
      return Int64(digits.dropFirst(prefix.count), radix: radix)
    }
    guard let number = Double(digits) else { return nil }
    return Int64(exactly: number)
  }
}
