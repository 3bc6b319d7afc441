/// Turns what a user has written into text. Only UTF-8 is read.
package enum UTF8Text {
  package struct Failure: Error, Hashable, CustomStringConvertible {
    /// The first line that is refused, counted from 1.
    package var line: Int

    package var description: String { "line \(line): \(UTF8Text.refusal)" }
  }

  package static let refusal = "the text is not UTF-8, or has a zero byte: save it as UTF-8"
  /// The byte-order mark with which editors and shells on Windows begin a text.
  package static let mark: [UInt8] = [0xef, 0xbb, 0xbf]

  package static func withoutMark(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    bytes.starts(with: mark) ? bytes.dropFirst(mark.count) : bytes
  }

  /// The whole text without its mark.
  package static func read(_ bytes: [UInt8]) throws(Failure) -> String {
    if let text = validated(withoutMark(bytes[...])) { return text }
    let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    throw Failure(line: lines.prefix { validated($0) != nil }.count + 1)
  }

  /// Plain letters in UTF-16 are valid UTF-8 too, with a zero byte beside each.
  private static func validated(_ bytes: ArraySlice<UInt8>) -> String? {
    bytes.contains(0) ? nil : String(validating: bytes, as: UTF8.self)
  }
}
