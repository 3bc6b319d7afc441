import Primitives

extension Keyspace {
  /// An empty keyspace at the revisions of another store, whose versions are added by `adopt`. The other store may
  /// still hold versions that it has compacted, so a removal is marked as under way.
  /// - Parameter compactedRevision: -1 before the first compaction.
  package init(adoptingUpTo revision: Int64, compactedAt compactedRevision: Int64) throws(DecodingFailure) {
    self.init()
    guard (1..<Self.revisionCeiling).contains(revision), (-1...revision).contains(compactedRevision) else {
      throw .malformed(offset: 0, "invalid revisions: \(revision), compacted at \(compactedRevision)")
    }
    self.revision = revision
    self.compactedRevision = compactedRevision
    if compactedRevision >= 0 { compactionCursor = Bytes() }
  }

  /// Adds the next version, in the order in which they were made. Returns the key as stored in the index and its
  /// previous lease; nil for a tombstone whose key has no history left, since no reader could see it.
  package mutating func adopt(_ version: StoredVersion) throws(DecodingFailure) -> (key: Bytes, leaseBefore: LeaseID)? {
    let main = version.revision.main
    guard (1...revision).contains(main), version.kind != .put || (1...main).contains(version.createRevision) else {
      throw .malformed(offset: 0, "invalid revisions in a version of key \(version.key)")
    }
    if version.kind != .put, main < compactedRevision, index.find(version.key) == nil { return nil }
    return try restore(version, at: 0)
  }
}
