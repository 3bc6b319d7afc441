/// A text in the macros of man(7).
struct Roff {
  private(set) var text = ""
  /// A heading begins a paragraph by itself.
  private var isBelowHeading = false

  mutating func header(_ title: String, section: Int, source: String) {
    // Without a date, so that a build can be repeated. Names and flags are not to be hyphenated.
    text += ".TH \(title.uppercased()) \(section) \"\" \"\(source)\"\n.nh\n.ad l\n"
  }

  mutating func heading(_ title: String) {
    text += ".SH \(Self.escaped(title))\n"
    isBelowHeading = true
  }

  mutating func subheading(_ title: String) {
    text += ".SS \(Self.escaped(title))\n"
    isBelowHeading = true
  }

  /// Prose, a paragraph on each line. What is between backticks becomes bold.
  mutating func paragraphs(_ prose: String) {
    for line in prose.split(separator: "\n") { paragraph(Self.marked(line)) }
  }

  /// The parameters of this and the following functions are in this markup already.
  mutating func paragraph(_ markup: String) {
    text += (isBelowHeading ? "" : ".PP\n") + markup + "\n"
    isBelowHeading = false
  }

  mutating func item(_ term: String, _ markup: String) {
    text += ".TP\n\(term)\n\(markup)\n"
    isBelowHeading = false
  }

  mutating func lineBreak(_ markup: String) { text += ".br\n\(markup)\n" }

  static func bold(_ text: some StringProtocol) -> String { "\\fB\(escaped(text))\\fR" }
  static func italic(_ text: some StringProtocol) -> String { "\\fI\(escaped(text))\\fR" }

  /// Plain text that may stand anywhere, also at the beginning of a line. Hyphens and quotes stay what they are, so that
  /// commands can be copied.
  static func escaped(_ text: some StringProtocol) -> String {
    var escaped = text.hasPrefix(".") ? "\\&" : ""
    for character in text {
      switch character {
      case "\\": escaped += "\\e"
      case "-": escaped += "\\-"
      case "'": escaped += "\\(aq"
      case "`": escaped += "\\(ga"
      case "^": escaped += "\\(ha"
      case "~": escaped += "\\(ti"
      case "\n": escaped += " "
      default: escaped.append(character)
      }
    }
    return escaped
  }

  /// Prose in which what is between backticks is bold.
  static func marked(_ prose: some StringProtocol) -> String {
    let parts = prose.split(separator: "`", omittingEmptySubsequences: false)
    guard parts.count % 2 == 1 else { return escaped(prose) }
    return parts.enumerated().map { $0 % 2 == 1 ? bold($1) : escaped($1) }.joined()
  }
}
