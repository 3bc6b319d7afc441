/// The byte order mark with which editors and shells on Windows begin a text.
package enum ByteOrderMark {
  /// The text is not encoded in UTF-8.
  package struct ForeignEncoding: Error, Hashable, CustomStringConvertible {
    package var name: String
    /// The first line that is not valid UTF-8, counted from 1; nil when the beginning of the text shows the encoding.
    package var line: Int?

    package var description: String {
      guard let line else { return "the text is encoded in \(name): save it as UTF-8" }
      return "line \(line) is encoded in \(name): save the text as UTF-8"
    }
  }

  /// The length in bytes of the mark at the start of this text: 3 or 0.
  package static func count(in text: some Collection<UInt8>) throws(ForeignEncoding) -> Int {
    if text.starts(with: [0xef, 0xbb, 0xbf]) { return 3 }
    if text.starts(with: [0xff, 0xfe]) || text.starts(with: [0xfe, 0xff]) { throw ForeignEncoding(name: "UTF-16") }
    return 0
  }

  /// The whole text without its mark.
  package static func text(of bytes: [UInt8]) throws(ForeignEncoding) -> String {
    let content = bytes[try count(in: bytes)...]
    // UTF-16 may come without a mark: then every other byte of plain letters is 0.
    if content.prefix(2).contains(0) { throw ForeignEncoding(name: "UTF-16") }
    if let text = String(validating: content, as: UTF8.self) { return text }
    let lines = content.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    let number = lines.firstIndex { String(validating: $0, as: UTF8.self) == nil }
    throw ForeignEncoding(name: "Latin-1 or the like", line: number.map { $0 + 1 })
  }
}
