import Primitives
import TextFormats

/// The tools whose small files name large ones. The code calls each such small file an action.
package enum ActionKind: Hashable, Sendable, CaseIterable {
  case bazel
  case nix

  /// The name of the folder in which the tool keeps its large files.
  package var blobFolder: String { self == .bazel ? "cas" : "nar" }
}

/// What a key looks like in a cache of Bazel or Nix, below any prefix. Only the file can confirm that.
package enum ReferenceRole: Hashable, Sendable {
  /// `ac/HASH` or `HASH.narinfo`
  case action(ActionKind)
  /// `cas/HASH` or `nar/NAME.nar…`
  case blob(ActionKind)

  private static let slash = UInt8(ascii: "/")

  /// Nil for any other key. A janitor asks this for each of its files, so the other keys cause no allocation.
  package init?(_ key: Bytes) {
    let role = key.array.withUnsafeBufferPointer { bytes -> ReferenceRole? in
      let nameStart = bytes.lastIndex(of: Self.slash).map { $0 + 1 } ?? 0
      let name = bytes[nameStart...]
      let above = bytes[..<max(0, nameStart - 1)]
      let folder = above[(above.lastIndex(of: Self.slash).map { $0 + 1 } ?? 0)...]
      if name.last == UInt8(ascii: "o"), NixKey(key) != nil { return .action(.nix) }
      guard (2...3).contains(folder.count) else { return nil }
      if folder.elementsEqual("ac".utf8), BazelDigest.isHash(name) { return .action(.bazel) }
      if folder.elementsEqual("cas".utf8), BazelDigest.isHash(name) { return .blob(.bazel) }
      if folder.elementsEqual("nar".utf8), name.firstRange(of: ".nar".utf8) != nil { return .blob(.nix) }
      return nil
    }
    guard let role else { return nil }
    self = role
  }

  package var kind: ActionKind {
    switch self {
    case .action(let kind), .blob(let kind): kind
    }
  }

  /// Whether an action may refer to such a key. A narinfo also refers to others of its kind.
  package var mayBeNeeded: Bool { self != .action(.bazel) }
}
