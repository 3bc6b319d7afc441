/// A comma-separated list.
enum ListText {
  /// Removes white space around the parts and empty parts: `a, b,` becomes `a,b`. Variables from a file with Windows
  /// line ends have a carriage return at the end.
  static func tidied(_ text: String) -> String {
    text.split(separator: ",").map(trimmed).filter { !$0.isEmpty }.joined(separator: ",")
  }

  static func trimmed(_ text: some StringProtocol) -> String {
    var rest = Substring(text)
    while rest.first?.isWhitespace ?? false { rest.removeFirst() }
    while rest.last?.isWhitespace ?? false { rest.removeLast() }
    return String(rest)
  }
}
