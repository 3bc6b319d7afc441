import Primitives

// The protocol between a keyspace and the storage engine (write-behind):
//
//   cut      returns the changes since the last cut; the keyspace's content does not change
//   (the engine commits them, atomically with the rest of the state)
//   rebase   removes versions below the cut's `nextOrdinal` from memory; later reads take them from `archive`
//
// At most one cut is pending. A copy of a keyspace keeps the archive and the recent versions that it was made with.

/// The changes of a keyspace since the previous cut. Holds the new versions by sharing the keyspace's own storage.
package struct KeyspaceChanges: Sendable {
  /// A version that an earlier cut returned and that a compaction has removed since.
  package struct Removal: Hashable, Sendable {
    package var key: Bytes
    package var reference: VersionReference
  }

  package var revision: Int64
  /// -1 before the first compaction.
  package var compactedRevision: Int64
  package var keyCount: Int
  private let log: VersionLog.Cut

  fileprivate init(of keyspace: Keyspace, log: VersionLog.Cut) {
    revision = keyspace.revision
    compactedRevision = keyspace.compactedRevision
    keyCount = keyspace.keyCount
    self.log = log
  }

  /// New versions have ordinals in `firstOrdinal ..< nextOrdinal` (with holes).
  package var firstOrdinal: UInt64 { log.ordinals.lowerBound }
  package var nextOrdinal: UInt64 { log.ordinals.upperBound }

  /// Logical bytes of the new versions (see `Keyspace.sizeInBytes`).
  package var newBytes: Int { log.newBytes }

  /// Computed at each call: read it once.
  package var removals: [Removal] { log.removals.contiguous }

  /// The new versions in the order of their ordinals.
  package func forEachVersion(_ body: (UInt64, StoredVersion) -> Void) {
    log.versions.forEach(from: .ordinal(firstOrdinal)) { ordinal, version in
      body(ordinal, version)
      return true
    }
  }
}

extension Keyspace {
  /// Returns the changes since the last cut; the first cut returns everything. The cost does not depend on their
  /// number.
  package mutating func cut() -> KeyspaceChanges { KeyspaceChanges(of: self, log: log.cut(at: revision)) }

  /// Replaces versions in memory by an archive. The cost depends on the depth of a tree, not on the number of versions.
  /// - Parameters:
  ///   - archive: must hold every version below `ordinal` that the keyspace keeps; may hold some that it has removed.
  ///   - ordinal: the `nextOrdinal` of the committed cut, or that of the previous rebase when the same content was
  ///     rewritten.
  ///   - archivedBytes: logical bytes of everything in the archive.
  /// - Returns: versions and archive that are no longer needed. Release them outside of any lock.
  package mutating func rebase(
    onto archive: any VersionArchive, below ordinal: UInt64, archivedBytes: Int
  ) -> DiscardedVersions {
    log.rebase(onto: archive, below: ordinal, archivedBytes: archivedBytes)
  }

  /// Bytes of versions that are not in an archive yet.
  package var recentBytes: Int { log.recentBytes }

  /// Bytes of recent versions and of noted removals that no cut has returned yet.
  package var uncutBytes: Int { log.uncutBytes }
}

/// Versions that are no longer needed in memory, and the previous archive. Freeing many versions or closing an archive
/// takes milliseconds: release this value on a thread on which nothing waits.
package struct DiscardedVersions: Sendable {
  let nodes: [LogNode]
  let archive: (any VersionArchive)?
}
