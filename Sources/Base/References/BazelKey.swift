import Primitives

/// The key of an action's result in a cache that Bazel uses over HTTP: `ac/HASH`, also below other folders, as in
/// `NAME/ac/HASH`. Its blobs are beside it: `NAME/cas/HASH`.
package struct BazelKey: Hashable, Sendable {
  /// The part before `ac/`: empty or ending with a slash.
  package var folder: Bytes
  package var hash: Bytes

  private static let actions = Array("ac/".utf8)
  private static let blobs = Array("cas/".utf8)

  /// Nil for any other key.
  package init?(_ key: Bytes) {
    let bytes = key.array
    guard let slash = bytes.lastIndex(of: UInt8(ascii: "/")), BazelDigest.isHash(bytes[(slash + 1)...]) else {
      return nil
    }
    let start = slash + 1 - Self.actions.count
    guard start >= 0, bytes[start...slash].elementsEqual(Self.actions),
      start == 0 || bytes[start - 1] == UInt8(ascii: "/")
    else { return nil }
    folder = Bytes(bytes[..<start])
    hash = Bytes(bytes[(slash + 1)...])
  }

  package func blob(_ digest: BazelDigest) -> Bytes {
    var key: [UInt8] = []
    key.reserveCapacity(folder.count + Self.blobs.count + digest.hash.count)
    key += folder.array
    key += Self.blobs
    key += digest.hash.array
    return Bytes(key)
  }
}
