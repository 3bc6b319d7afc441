import Primitives

/// What a narinfo says about other files of its cache. It is a text with lines of the form `Name: value`:
///
///     URL: nar/1w1fff338fvdw53sqgamddn1b2xgds473pv6y13gizdbqjv4i5p3.nar.xz
///     References: 0d71ygfwbmy1xjlbj1v027dfmy9cqavy-libffi-3.3 …
///
/// It takes more than Nix does, because a file that some client can use must keep what it names.
package struct NarInfo: Hashable, Sendable {
  package enum Failure: Error, Hashable, Sendable {
    /// A text without the line `URL`. No client can use it.
    case noURL
    /// Nix can compress the file (`narinfo-compression`), and not all of its methods leave a mark.
    case notText
  }

  /// Where the nar is. Nix uses the last one, and Guix lists one for each compression.
  package private(set) var urls: [Bytes] = []
  /// The hashes of the store paths that this one needs. Its own may be among them.
  package private(set) var references: [Bytes] = []

  package init(_ bytes: [UInt8]) throws(Failure) {
    guard !bytes.contains(where: { $0 < UInt8(ascii: " ") && !Self.isSpace($0) }) else { throw .notText }
    for line in bytes.split(separator: UInt8(ascii: "\n")) {
      guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else { continue }
      let words = line[(colon + 1)...].split(whereSeparator: Self.isSpace)
      if line[..<colon].elementsEqual("URL".utf8), !words.isEmpty {
        urls.append(Bytes(Array(words.joined(separator: [UInt8(ascii: " ")]))))
      } else if line[..<colon].elementsEqual("References".utf8) {
        references += words.compactMap(Self.hash)
      }
    }
    if urls.isEmpty { throw .noURL }
  }

  private static func isSpace(_ byte: UInt8) -> Bool {
    byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") || byte == UInt8(ascii: "\r") || byte == UInt8(ascii: "\n")
  }

  /// The hash in `HASH-NAME`, also after the store's folder.
  private static func hash(ofPath path: ArraySlice<UInt8>) -> Bytes? {
    let hash = path.split(separator: UInt8(ascii: "/")).last?.prefix { $0 != UInt8(ascii: "-") }
    return hash.flatMap { NixKey.isHash($0) ? Bytes($0) : nil }
  }
}
