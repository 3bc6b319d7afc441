/// A minimal Swift scanner to search code. Comments and the contents of string literals become spaces; line breaks
/// stay.
struct SwiftText {
  private(set) var code: [UInt8]
  private var position = 0

  init(_ text: String) {
    code = Array(text.utf8)
    while position < code.count { skipOne() }
  }

  var lines: [String] {
    code.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
      .map { String(decoding: $0, as: UTF8.self) }
  }

  private func at(_ offset: Int, _ text: StaticString) -> Bool {
    let length = text.utf8CodeUnitCount
    guard offset + length <= code.count else { return false }
    return (0..<length).allSatisfy { code[offset + $0] == text.utf8Start[$0] }
  }

  private mutating func blank(_ count: Int) {
    for index in position..<min(position + count, code.count) where code[index] != UInt8(ascii: "\n") {
      code[index] = UInt8(ascii: " ")
    }
    position += count
  }

  private mutating func skipOne() {
    if at(position, "//") {
      while position < code.count, code[position] != UInt8(ascii: "\n") { blank(1) }
    } else if at(position, "/*") {
      while position < code.count, !at(position, "*/") { blank(1) }
      blank(2)
    } else if let hashes = literalHashes() {
      skipLiteral(hashes)
    } else {
      position += 1
    }
  }

  /// The number of `#` before the quote of a literal that begins here; nil when none begins.
  private func literalHashes() -> Int? {
    var end = position
    while end < code.count, code[end] == UInt8(ascii: "#") { end += 1 }
    return at(end, "\"") ? end - position : nil
  }

  private mutating func skipLiteral(_ hashes: Int) {
    blank(hashes)
    let quotes = at(position, "\"\"\"") ? 3 : 1
    blank(quotes)
    while position < code.count {
      if at(position, "\\"), hasHashes(hashes, at: position + 1) {
        blank(1 + hashes)
        if at(position, "(") { skipInterpolation() } else { blank(1) }
      } else if at(position, quotes == 3 ? "\"\"\"" : "\""), hasHashes(hashes, at: position + quotes) {
        return blank(quotes + hashes)
      } else if quotes == 1, at(position, "\n") {
        return  // a regex literal with a lone quote: it ends with its line
      } else {
        blank(1)
      }
    }
  }

  private func hasHashes(_ count: Int, at offset: Int) -> Bool {
    offset + count <= code.count && (0..<count).allSatisfy { code[offset + $0] == UInt8(ascii: "#") }
  }

  /// Skips from the opening parenthesis to its counterpart. The expression between them, including literals, is blanked
  /// too.
  private mutating func skipInterpolation() {
    var depth = 0
    repeat {
      if let hashes = literalHashes() {
        skipLiteral(hashes)
        continue
      }
      if at(position, "(") { depth += 1 }
      if at(position, ")") { depth -= 1 }
      blank(1)
    } while depth > 0 && position < code.count
  }
}
