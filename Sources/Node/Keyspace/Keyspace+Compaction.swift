import Primitives

extension Keyspace {
  /// Keys that each write visits while a compaction is under way, so that it finishes even if `compactStep` is never
  /// called.
  static let compactionKeysPerWrite = 32

  /// Removes the history before `revision`; keys that exist at it stay. Throws `.compacted` when it is already
  /// compacted, `.futureRevision` beyond the current revision.
  ///
  /// Readers see the effect as soon as this returns. Memory is released by `compactStep`, a bounded number of keys a
  /// call: every write makes a small step, and an idle owner may call it. A newer compaction restarts the walk and
  /// covers the rest of an unfinished one.
  package mutating func compact(to revision: Int64) throws(KeyspaceError) {
    guard revision > compactedRevision else { throw .compacted(compactRevision: compactRevision) }
    guard revision <= self.revision else { throw .futureRevision }
    compactedRevision = revision
    compactionCursor = Bytes()
  }

  /// For a store that is restored from a copy: raises the revision by `amount` and compacts all history up to there. So
  /// clients that have seen revisions later than the copy never see one again with other content, and watchers learn
  /// that they must read again (etcdutl's `--bump-revision` with `--mark-compacted`). Returns false and changes nothing
  /// when `amount` is not positive or the result is out of range.
  package mutating func bumpRevision(by amount: Int64) -> Bool {
    let (bumped, isOver) = revision.addingReportingOverflow(amount)
    guard amount > 0, !isOver, bumped < Self.revisionCeiling else { return false }
    revision = bumped
    compactedRevision = bumped
    compactionCursor = Bytes()
    return true
  }

  /// Whether `compactStep` has work left. Another compaction would begin its walk again.
  package var isCompacting: Bool { compactionCursor != nil }

  /// Removes versions that the last compaction made unreachable, for the next `maxKeys` keys. Returns whether more
  /// remain.
  @discardableResult
  package mutating func compactStep(maxKeys: Int) -> Bool {
    guard let cursor = compactionCursor else { return false }
    var keysLeft = max(1, maxKeys)
    var shortened: [(key: Bytes, count: Int)] = []
    var expendable: [(reference: VersionReference, key: Bytes)] = []
    var next: Bytes?
    index.forEach(in: .from(cursor)) { key, history in
      guard keysLeft > 0 else {
        next = key
        return false
      }
      keysLeft -= 1
      let count = history.expendableCount(at: compactedRevision)
      guard count > 0 else { return true }
      shortened.append((key, count))
      for index in 0..<count { expendable.append((history[index], key)) }
      return true
    }
    for (reference, key) in expendable { log.remove(reference, of: key) }
    for (key, count) in shortened { index.forget(count, of: key) }
    compactionCursor = next
    return next != nil
  }

  /// Whether the last compaction keeps this version of the log. Other versions are visited while the compaction's walk
  /// is under way, and until all removals have been applied to the archive.
  func isKept(_ version: StoredVersion, ordinal: UInt64) -> Bool {
    guard version.revision.main <= compactedRevision, compactionCursor != nil || log.mayVisitRemoved else {
      return true
    }
    return index.find(version.key)?.history.keeps(ordinal: ordinal, compactedAt: compactedRevision) ?? false
  }
}
