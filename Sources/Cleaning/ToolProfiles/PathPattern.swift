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
  private static let star = UInt8(ascii: "*")
  private static let maxPathBytes = 4_096

  package let isDirectory: Bool
  private var tokens: [Token] = []

  package init(stringLiteral text: String) {
    isDirectory = text.utf8.last == Self.slash
    var rest = Array(text.utf8).dropLast(isDirectory ? 1 : 0)
    while let first = rest.first {
      if first == Self.star {
        tokens.append(.wildcard(name: nil, lengths: 0...Self.maxPathBytes, isHex: false, crossesNames: false))
        rest = rest.dropFirst()
      } else if first == UInt8(ascii: "{") {
        let inner = rest.dropFirst().prefix { $0 != UInt8(ascii: "}") }
        tokens.append(Self.capture(inner))
        rest = rest.dropFirst(inner.count + 2)
      } else {
        let literal = rest.prefix { $0 != Self.star && $0 != UInt8(ascii: "{") }
        tokens.append(.literal(Array(literal)))
        rest = rest.dropFirst(literal.count)
      }
    }
  }

  /// Takes the text between braces.
  private static func capture(_ text: ArraySlice<UInt8>) -> Token {
    let name = text.prefix { $0 != star && $0 != UInt8(ascii: ":") }
    let digits = Int(String(decoding: text.dropFirst(name.count + 1), as: UTF8.self))
    return .wildcard(
      name: String(decoding: name, as: UTF8.self), lengths: (digits ?? 1)...(digits ?? maxPathBytes),
      isHex: digits != nil,
      crossesNames: text.last == star)
  }

  /// The lengths of the paths that may match.
  package var lengths: ClosedRange<Int> {
    let ranges: [ClosedRange<Int>] = tokens.map { token in
      switch token {
      case .literal(let bytes): bytes.count...bytes.count
      case .wildcard(_, let lengths, _, _): lengths
      }
    }
    let shortest: Int = ranges.reduce(0) { $0 + $1.lowerBound }
    let longest: Int = ranges.reduce(0) { $0 + $1.upperBound }
    return shortest...longest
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

  /// The path with a `*` for each wildcard that has no value.
  package func starred(with captures: Captures) -> [UInt8] {
    tokens.flatMap { token -> [UInt8] in
      switch token {
      case .literal(let bytes): bytes
      case .wildcard(let name, _, _, _): name.flatMap { captures[$0] }.map(Array.init) ?? [Self.star]
      }
    }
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
