import TextFormats

extension StringProtocol {
  /// The text without white space at its end.
  package var trimmed: String {
    var text = self[...]
    while text.last?.isWhitespace == true { text = text.dropLast() }
    return String(text)
  }

  /// Percent-encodes the text for a path: everything except RFC 3986's unreserved characters and the slash.
  package var percentEncodedPath: String { PercentEncoding.encoded(utf8, keepsSlashes: true) }
}
