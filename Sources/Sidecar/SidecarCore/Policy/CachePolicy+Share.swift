import Primitives

/// A cache whose keys are divided among several nodes. The policy is that of the whole cache; each node keeps its part
/// of the limits.
extension CachePolicy {
  package func owns(_ key: Bytes) -> Bool { share?.owns(key) ?? true }

  /// The size marks for this node's entries.
  package var ownSize: SizeMarks? {
    guard var marks = size, let share else { return size }
    marks.highBytes = share.part(of: marks.highBytes)
    marks.lowBytes = share.part(of: marks.lowBytes)
    marks.hardBytes = share.part(of: marks.hardBytes)
    return marks
  }

  /// The maximum number of evictions per second by this node.
  package var ownEmitRate: Int64? { emitRate.map { share?.part(of: $0) ?? $0 } }

  static func parseShare(_ text: String?, refs: String?, cache: String) throws(CachePolicyError) -> KeyShare? {
    guard let text else { return nil }
    guard let share = KeyShare(text: text) else {
      throw CachePolicyError(
        cache: cache, field: "share",
        detail: """
          \"\(text)\" is not a valid share: write 2/8 for the second of eight shares; the number of shares is at \
          most \(KeyShare.maxCount)
          """
      )
    }
    try check(refs: refs, with: share, cache: cache)
    return share
  }

  /// Refuses a rule for references in a divided cache.
  static func check(refs: String?, with share: KeyShare?, cache: String) throws(CachePolicyError) {
    guard refs != nil, let share else { return }
    throw CachePolicyError(
      cache: cache, field: "refs",
      detail:
        "the entries of a cache with share=\(share.text) cannot refer to each other, because another node may have "
        + "the other entry: leave refs out, or keep the whole cache on one node")
  }
}
