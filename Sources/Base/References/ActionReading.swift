import Primitives

/// What reading an action from the cache has shown.
package enum ActionReading: Hashable, Sendable {
  /// The references of the action, those of other entries through which it needs more, and all blobs that it needs.
  case found(refs: [Bytes], through: [ActionPart], blobs: [Bytes])
  /// Not what its key promises, so clients cannot use it either.
  case notAnAction(String)
  /// Clients must not get this result any more: a part is missing, or it needs more than can be kept.
  case useless(String)
  /// Nothing can be said yet.
  case failed(String)

  package static func reason(absent blob: Bytes) -> String { "its output \(blob) is not in the cache" }

  /// All that the action names, also through its parts.
  package var namedKeys: [Bytes] {
    guard case .found(let refs, let parts, _) = self else { return [] }
    return refs + parts.flatMap(\.refs)
  }
}

/// An entry that an action refers to, and that refers to more: a tree, or a carrier.
package struct ActionPart: Hashable, Sendable {
  package var key: Bytes
  package var sizeBytes: Int64?
  package var refs: [Bytes]

  package init(key: Bytes, sizeBytes: Int64? = nil, refs: [Bytes]) {
    self.key = key
    self.sizeBytes = sizeBytes
    self.refs = refs
  }
}

/// Why the content under a key cannot be read.
package enum ContentFailure: Error, Hashable, Sendable {
  /// There is nothing under this key.
  case absent
  case tooLong
  /// The place cannot be used, which is probably so for every key.
  case unusable(String)
}
