/// A path with wildcards. With a slash at its end it means a directory, and otherwise anything else.
///
/// | | matches |
/// |---|---|
/// | `*` | any bytes within a name, or none |
/// | `{name}` | at least one byte within a name, which is captured |
/// | `{name**}` | the same across names |
/// | `{name:16}` | this many lower-case hex digits |
package struct PathPattern: Sendable, ExpressibleByStringInterpolation {
  package typealias Captures = [String: ArraySlice<UInt8>]

  private enum Token: Sendable {
    case literal([UInt8])
    case wildcard(name: String?, lengths: ClosedRange<Int>, isHex: Bool, crossesNames: Bool)
  }

  private static let slash = UInt8(ascii: "/")
  private static let maxPathBytes = 4_096

  package let isDirectory: Bool
  private var tokens: [Token] = []

  package init(stringLiteral text: String) {
    isDirectory = text.hasSuffix("/")
    var rest = text.dropLast(isDirectory ? 1 : 0)
    while let first = rest.first {
      let word =
        first == "*" ? "*" : first == "{" ? rest.prefix { $0 != "}" } + "}" : rest.prefix { !"*{".contains($0) }
      rest = rest.dropFirst(word.count)
      let digits = Int(word.drop { $0 != ":" }.dropFirst().dropLast())
      let wildcard = Token.wildcard(
        name: first == "*" ? nil : String(word.dropFirst().prefix(while: \.isLetter)),
        lengths: (digits ?? (first == "*" ? 0 : 1))...(digits ?? Self.maxPathBytes), isHex: digits != nil,
        crossesNames: word.hasSuffix("**}"))
      tokens.append("*{".contains(first) ? wildcard : .literal(Array(word.utf8)))
    }
  }

  package func matches(_ path: ArraySlice<UInt8>) -> Bool { match(path, from: 0, isPrefix: false) { _, _ in } }

  /// Nil unless the whole path matches.
  package func captures(in path: ArraySlice<UInt8>) -> Captures? {
    var captures: Captures = [:]
    return match(path, from: 0, isPrefix: false) { captures[$0] = $1 } ? captures : nil
  }

  /// Whether something below this folder may match.
  package func leads(through folder: ArraySlice<UInt8>) -> Bool {
    match(folder + [Self.slash], from: 0, isPrefix: true) { _, _ in }
  }

  /// The path up to the first wildcard that has no value.
  package func filled(with captures: Captures) -> (path: [UInt8], isWhole: Bool) {
    var path: [UInt8] = []
    for token in tokens {
      switch token {
      case .literal(let bytes): path += bytes
      case .wildcard(let name, _, _, _):
        guard let value = name.flatMap({ captures[$0] }) else { return (path, false) }
        path += value
      }
    }
    return (path, true)
  }

  /// Each wildcard takes as little as it can.
  private func match(
    _ path: ArraySlice<UInt8>, from index: Int, isPrefix: Bool, _ capture: (String, ArraySlice<UInt8>) -> Void
  ) -> Bool {
    guard index < tokens.count else { return path.isEmpty }
    if isPrefix, path.isEmpty { return true }
    switch tokens[index] {
    case .literal(let bytes):
      guard path.starts(with: bytes) else { return isPrefix && bytes.starts(with: path) }
      return match(path.dropFirst(bytes.count), from: index + 1, isPrefix: isPrefix, capture)
    case .wildcard(let name, let lengths, let isHex, let crossesNames):
      let run = path.prefix(lengths.upperBound).prefix { isHex ? Self.isHex($0) : crossesNames || $0 != Self.slash }
      let shortest = max(lengths.lowerBound, index == tokens.count - 1 ? path.count : 0)
      for count in stride(from: shortest, through: run.count, by: 1)
      where match(path.dropFirst(count), from: index + 1, isPrefix: isPrefix, capture) {
        if let name { capture(name, path.prefix(count)) }
        return true
      }
      return false
    }
  }

  private static func isHex(_ byte: UInt8) -> Bool {
    UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte || UInt8(ascii: "a")...UInt8(ascii: "f") ~= byte
  }
}
