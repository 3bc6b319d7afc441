import Primitives
import References
import TextFormats

/// Rules under which the sidecar reads references from the cache's files. The code calls every file that is read an
/// action: the result of an action of Bazel, or a narinfo of Nix.
extension CachePolicy.RefsRule {
  package var readsFiles: Bool { self == .bazel || self == .nix }

  /// Whether the references of this key are read from its file.
  package func isAction(_ key: Bytes) -> Bool {
    switch self {
    case .bazel: BazelKey(key) != nil
    case .nix: NixKey(key) != nil
    case .renew, .keep: false
    }
  }

  /// Whether an action that has not been read may refer to this key. A narinfo also refers to others of its kind.
  package func mayBeNeeded(_ key: Bytes) -> Bool {
    switch self {
    case .bazel: BazelKey(key) == nil
    case .nix: true
    case .renew, .keep: false
    }
  }

  /// The files that are read, for messages.
  package var actionsText: String { self == .nix ? "narinfo files of Nix" : "results of Bazel's actions" }
}

extension CachePolicy {
  /// Whether the keys tell which files have references. That is so unless the user has written `refs`, or has divided
  /// the cache. Only the janitor of a folder can read those files.
  package var findsActionsByKey: Bool { given["refs"] == nil && share == nil }

  /// Whether the references in such files count.
  package func reads(_ kind: ActionKind) -> Bool { findsActionsByKey || refs == (kind == .nix ? .nix : .bazel) }

  /// Keys that are renewed with an entry, although it can do without them. Their deletion does not evict it.
  package func companions(of key: Bytes) -> [Bytes] {
    guard let narinfo = NixKey(key), reads(.nix) else { return [] }
    return [narinfo.listing, narinfo.cacheInfo]
  }

  /// Whether the policy itself pins this key. Nix remembers `nix-cache-info`, so a cache can be in use for long without
  /// a request for it.
  package func pins(_ key: Bytes) -> Bool {
    rule(for: key)?.isPinned == true || refs == .nix && NixKey.isCacheInfo(key)
  }
}
