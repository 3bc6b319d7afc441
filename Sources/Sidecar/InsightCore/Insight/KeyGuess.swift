import Primitives
import TextFormats

/// The keys that a name in a build log may stand for: a URL, a store path of Nix, or a digest.
package struct KeyGuess: Sendable {
  private static let digestLengths = 16...128
  private static let maxPrefixes = 256
  private static let slash = UInt8(ascii: "/")
  private static let nixStore = "/nix/store/"

  /// The ends of a URL's path, the longest first. The server has taken an unknown beginning away.
  private var pathEnds: [Bytes] = []
  private var digest: [UInt8] = []
  /// What stands before the layouts of the tools in the keys that `note` has seen.
  private var prefixes: Set<Bytes> = [Bytes()]

  /// Nil for any other name.
  package init?(_ name: String) {
    if let scheme = name.firstRange(of: "://") {
      let path = name[scheme.upperBound...].drop { $0 != "/" }.prefix { $0 != "?" && $0 != "#" }
      let names = (PercentEncoding.decoded(Array(path.utf8)[...]) ?? Array(path.utf8)).split(separator: Self.slash)
      pathEnds = names.indices.map { Bytes(Array(names[$0...].joined(separator: [Self.slash]))) }
      if pathEnds.isEmpty { return nil }
    } else if let found = Self.digest(in: name) {
      digest = Array(found.utf8)
    } else {
      return nil
    }
  }

  /// Bazel writes `HASH/SIZE`, Nix `/nix/store/HASH-NAME`, and others `sha256:HASH`.
  private static func digest(in name: String) -> Substring? {
    let isStorePath = name.hasPrefix(nixStore)
    let text = name.dropFirst(isStorePath ? nixStore.count : name.hasPrefix("sha256:") ? "sha256:".count : 0)
    let digest = text.prefix { $0.isASCII && ($0.isNumber || $0.isLowercase) }
    let rest = text.dropFirst(digest.count)
    let isSize = rest.hasPrefix("/") && Int64(rest.dropFirst()) != nil
    guard digestLengths.contains(digest.count), rest.isEmpty || isSize || isStorePath else { return nil }
    return digest
  }

  /// Whether `note` should get the cache's keys.
  package var needsKeys: Bool { !digest.isEmpty }

  /// Takes a key of the cache. Returns whether it has the digest in it, in a layout of any kind.
  package mutating func note(_ key: Bytes) -> Bool {
    let folders = key.array.split(separator: Self.slash).dropLast()
    if let last = folders.last(where: { !Self.isOfLayout($0) }), prefixes.count < Self.maxPrefixes {
      prefixes.insert(Bytes(key.array[...last.endIndex]))
    }
    return key.array.firstRange(of: digest) != nil
  }

  /// Whether a tool has made a folder of this name.
  private static func isOfLayout(_ name: ArraySlice<UInt8>) -> Bool {
    let isShard = name.count <= 2 && name.allSatisfy { Character(Unicode.Scalar($0)).isHexDigit }
    return isShard || name.elementsEqual("cas".utf8) || name.elementsEqual("nar".utf8)
  }

  /// The likeliest first.
  package var keys: [Bytes] {
    guard needsKeys else { return pathEnds }
    let hash = String(decoding: digest, as: UTF8.self)
    let letters = hash.prefix(3).map(String.init)
    let shard = hash.prefix(2)
    let ofGradle = [hash]
    let ofBazel = ["ac/\(hash)", "cas/\(hash)", "ac/\(shard)/\(hash)", "cas/\(shard)/\(hash)"]
    let ofNix = ["\(hash).narinfo"]
    let ofSccache = ["\(letters.joined(separator: "/"))/\(hash)"]
    let inLocalCcache = "\(letters[0])/\(letters[1])/\(hash.dropFirst(2))"
    let ofCcache = ["\(shard)/\(hash.dropFirst(2))", inLocalCcache + "R", inLocalCcache + "M"]
    let forms = ofGradle + ofBazel + ofNix + ofSccache + ofCcache + ["\(shard)/\(hash)"]
    return prefixes.sorted().flatMap { prefix in forms.map { prefix + Bytes($0) } }
  }
}
