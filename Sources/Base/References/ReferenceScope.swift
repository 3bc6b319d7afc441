import Primitives
import TextFormats

/// One cache of Bazel or Nix among the keys of a folder. Its actions name only files of the same scope.
package struct ReferenceScope: Hashable, Sendable {
  private static let slash = UInt8(ascii: "/")

  package let kind: ActionKind
  /// Empty, or ending with a slash.
  package let prefix: Bytes

  package init(_ kind: ActionKind, prefix: Bytes) {
    self.kind = kind
    self.prefix = prefix
  }

  /// Nil unless the key may be that of an action, or of a file that one names. Other keys cause no allocation.
  package init?(_ key: Bytes) {
    let bytes = key.array
    let found = bytes.withUnsafeBufferPointer(Self.lastKnownFolder)
    if let narInfo = bytes.last == UInt8(ascii: "o") ? NixKey(key) : Self.narInfo(ofListing: bytes) {
      self.init(.nix, prefix: narInfo.folder)
    } else if let found, found.kind == .nix || ReferenceRole(key) != nil {
      self.init(found.kind, prefix: Bytes(bytes[..<found.start]))
    } else {
      return nil
    }
  }

  /// The path of the folder that holds the actions.
  package var actionFolder: Bytes { kind == .bazel ? prefix + "ac" : Bytes(prefix.array.dropLast()) }
  package var blobFolder: Bytes { prefix + Bytes(kind.blobFolder) }

  private static func lastKnownFolder(in key: UnsafeBufferPointer<UInt8>) -> (kind: ActionKind, start: Int)? {
    var found: (kind: ActionKind, start: Int)?
    var start = 0
    for end in key.indices where key[end] == slash {
      let name = key[start..<end]
      if name.count <= 3 {
        if name.elementsEqual("nar".utf8) { found = (.nix, start) }
        if name.elementsEqual("ac".utf8) || name.elementsEqual("cas".utf8) { found = (.bazel, start) }
      }
      start = end + 1
    }
    return found
  }

  private static func narInfo(ofListing key: [UInt8]) -> NixKey? {
    let ending = ".ls".utf8
    guard key.last == UInt8(ascii: "s"), key.suffix(ending.count).elementsEqual(ending) else { return nil }
    return NixKey(Bytes(key.dropLast(ending.count)) + ".narinfo")
  }
}
