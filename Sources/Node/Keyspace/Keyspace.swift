import Primitives

/// etcd's multi-version keyspace as a value. Every change has a main revision (one per transaction that changes
/// something) and a sub-revision (its position in the transaction). Every key keeps its versions since the last
/// compaction.
///
/// Copying is cheap (a few words): the two trees inside share their nodes, and a write after a copy duplicates only the
/// nodes that it touches. So `let snapshot = keyspace` is a consistent view that other threads may read.
///
/// - `KeyIndex`: keys in order, each with references to its versions.
/// - `VersionLog`: the versions in the order in which they were made. Older ones may be in an archive (`cut`,
///   `rebase`).
package struct Keyspace: Sendable {
  var index = KeyIndex()
  var log = VersionLog()

  /// The current main revision. A new keyspace is at 1, as in etcd.
  package internal(set) var revision: Int64 = 1

  /// The last compaction as etcd stores it: -1 before the first one (which may be at 0).
  package internal(set) var compactedRevision: Int64 = -1

  /// The next key from which to remove compacted versions; nil when none are left to remove. See `compactStep`.
  var compactionCursor: Bytes?

  /// The keys whose events include the previous record: reading it may cost as much as the rest of a put. Not part of
  /// the state.
  package var keysWithPrevious = KeySelection.all

  /// The number of keys that exist now.
  package internal(set) var keyCount = 0

  /// Above any revision that can be reached, with room to add without overflow.
  static let revisionCeiling: Int64 = 1 << 62

  package init() {}

  /// The revision of the last compaction, 0 when there was none.
  package var compactRevision: Int64 { max(0, compactedRevision) }

  /// Logical bytes of all kept versions, for the quota and metrics. After `compact` it falls as the removal proceeds,
  /// so members may differ for a short time.
  package var sizeInBytes: Int { log.sizeInBytes }

  /// The key's current record, including the changes of a running transaction.
  package func currentRecord(_ key: Bytes) -> KeyRecord? {
    index.head(of: key).map { log[$0.version.ordinal].record }
  }

  /// The revision that the next transaction with changes gets.
  var nextChange: Revision { Revision(main: revision + 1) }

  /// Ends a transaction. If it made changes (`change` has advanced), they become the current revision.
  mutating func commit(_ change: Revision) {
    guard change.sub > 0 else { return }
    revision = change.main
    if compactionCursor != nil { compactStep(maxKeys: Self.compactionKeysPerWrite) }
  }
}
