import Primitives

/// The key of a narinfo in a binary cache of Nix: `HASH.narinfo`, also below folders. All that it names is relative to
/// its folder.
package struct NixKey: Hashable, Sendable {
  /// The part before the hash: empty or ending with a slash.
  package var folder: Bytes
  package var hash: Bytes

  static let hashDigits = 32

  private static let suffix = Array(".narinfo".utf8)
  private static let cacheInfo = Array("nix-cache-info".utf8)
  private static let slash = UInt8(ascii: "/")

  package init(folder: Bytes, hash: Bytes) {
    self.folder = folder
    self.hash = hash
  }

  /// Nil for any other key.
  package init?(_ key: Bytes) {
    let name = Self.name(of: key)
    guard name.count == Self.hashDigits + Self.suffix.count, name.dropFirst(Self.hashDigits).elementsEqual(Self.suffix),
      Self.isHash(name.prefix(Self.hashDigits))
    else { return nil }
    folder = Bytes(key.array[..<name.startIndex])
    hash = Bytes(name.prefix(Self.hashDigits))
  }

  /// Whether this is the key of the file by which clients recognise a cache.
  package static func isCacheInfo(_ key: Bytes) -> Bool { name(of: key).elementsEqual(cacheInfo) }

  /// Whether these bytes are the hash of a store path. Nix writes it with digits and all letters but e, o, t and u.
  static func isHash(_ bytes: ArraySlice<UInt8>) -> Bool {
    bytes.count == hashDigits
      && bytes.allSatisfy { byte in
        switch byte {
        case UInt8(ascii: "e"), UInt8(ascii: "o"), UInt8(ascii: "t"), UInt8(ascii: "u"): false
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "z"): true
        default: false
        }
      }
  }

  private static func name(of key: Bytes) -> ArraySlice<UInt8> {
    key.array[(key.array.lastIndex(of: slash).map { $0 + 1 } ?? 0)...]
  }

  /// The list of the files in the nar, which Nix uploads with `write-nar-listing`.
  package var listing: Bytes { folder + hash + Bytes(".ls") }

  /// The file by which clients recognise this narinfo's cache.
  package var cacheInfo: Bytes { folder + Bytes(Self.cacheInfo) }

  /// The keys that clients need if they get this narinfo. `nar` is the one without which they cannot use it; nil if the
  /// file may be on another server.
  package func needs(of info: NarInfo) -> (all: [Bytes], nar: Bytes?) {
    let nars = info.urls.map(file)
    let paths = info.references.filter { $0 != hash }.map { folder + $0 + Bytes(Self.suffix) }
    return (nars.compactMap { $0?.key } + paths, nars.last.flatMap { $0?.isRelative == true ? $0?.key : nil })
  }

  /// The file at a URL; nil if no key leads to it. An absolute URL may be one of this cache, whose nars are in `nar/`.
  private func file(at url: Bytes) -> (key: Bytes, isRelative: Bool)? {
    let path = url.array.prefix { $0 != UInt8(ascii: "?") && $0 != UInt8(ascii: "#") }
    var steps = (PercentEncoding.decoded(path) ?? Array(path)).split(separator: Self.slash)
    let isRelative = path.prefix { $0 != Self.slash }.last != UInt8(ascii: ":")
    if !isRelative {
      guard let start = steps.lastIndex(where: { $0.elementsEqual("nar".utf8) }) else { return nil }
      steps.removeFirst(start)
    }
    var names = folder.array.split(separator: Self.slash)
    for step in steps where !step.elementsEqual(".".utf8) {
      if !step.elementsEqual("..".utf8) {
        names.append(step)
      } else if names.popLast() == nil {
        return nil
      }
    }
    let key = Array(names.joined(separator: [Self.slash]))
    return (1...Limits.maxCacheKeyBytes).contains(key.count) ? (Bytes(key), isRelative) : nil
  }
}
