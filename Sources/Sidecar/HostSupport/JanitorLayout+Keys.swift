import Primitives

/// Finds the key of a file below the cache's directory.
extension JanitorLayout {
  /// Whether the key must be read from the file. nginx names a file by a digest, and writes the key at its beginning.
  package var needsFileHeads: Bool {
    if case .nginx = kind { true } else { false }
  }

  /// The number of bytes that include the key of an nginx file: a header of some hundred bytes comes before it.
  package static let headBytes = 4_096

  /// Returns nil for a file that has no key in this layout: it belongs to another program, is temporary, or was left
  /// over.
  /// - Parameter head: returns the file's first `headBytes`. Called only if `needsFileHeads` is true.
  package func key(of components: [[UInt8]], head: () -> [UInt8]) -> Bytes? {
    let candidate: [UInt8]?
    switch kind {
    case .template(let parts): candidate = Self.key(of: Array(components.joined(separator: [Self.slash])), parts)
    case .bazel(let contents, let results):
      candidate = Self.bazelKey(of: components, contents: contents, results: results)
    case .buildgrid: candidate = components.count == 4 ? Array("cas/".utf8) + components[2] + components[3] : nil
    case .nginx: candidate = Self.nginxKey(in: head())
    }
    // The candidate is right if the janitor would look for its file here.
    guard let candidate, (1...Limits.maxCacheKeyBytes).contains(candidate.count) else { return nil }
    let key = Bytes(candidate)
    return (try? self.components(of: key)) == components ? key : nil
  }

  /// What to do about a file that has no key in this layout; nil if nothing is known.
  package func advice(forPath path: String) -> String? {
    guard case .bazel(_, "ac") = kind, path.split(separator: "/").dropLast(2).last == "raw" else { return nil }
    return "bazel-remote with --disable_http_ac_validation keeps results in raw/: give --layout \(description):raw"
  }

  private static let slash = UInt8(ascii: "/")

  /// Finds the key by its length. That is known because everything else in the path has a known length, even if `{key}`
  /// occurs several times.
  private static func key(of path: [UInt8], _ parts: [Part]) -> [UInt8]? {
    var fixed = 0
    var copies = 0
    var start: Int?
    for part in parts {
      switch part {
      case .literal(let bytes): fixed += bytes.count
      case .slice(_, let length): fixed += length
      case .key:
        if start == nil { start = fixed }
        copies += 1
      }
    }
    guard let start, path.count > fixed, (path.count - fixed) % copies == 0 else { return nil }
    return Array(path[start..<start + (path.count - fixed) / copies])
  }

  /// `cas/ab/abcd` is the file of `cas/abcd`.
  private static func bazelKey(of components: [[UInt8]], contents: String, results: String) -> [UInt8]? {
    let start = startOfBazel(in: components)
    guard components.count == start + 3 else { return nil }
    let isContent = components[start] == Array(contents.utf8)
    guard isContent || components[start] == Array(results.utf8) else { return nil }
    let names = components.prefix(start) + [Array((isContent ? "cas" : "ac").utf8), components[start + 2]]
    return Array(names.joined(separator: [slash]))
  }

  /// nginx writes a binary header, followed by `KEY: …` on a line of its own.
  private static func nginxKey(in head: [UInt8]) -> [UInt8]? {
    let mark = Array("\nKEY: ".utf8)
    var index = 0
    while index + mark.count <= head.count {
      if head[index] == mark[0], head[index..<index + mark.count].elementsEqual(mark) {
        let rest = head[(index + mark.count)...]
        return rest.firstIndex(of: UInt8(ascii: "\n")).map { Array(rest[..<$0]) }
      }
      index += 1
    }
    return nil
  }
}
