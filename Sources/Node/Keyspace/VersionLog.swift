import Primitives

/// Every kept version in the order in which they were made: older ones in an archive, recent ones in memory. A
/// version's *ordinal* is its position in the order of all versions ever made. Compaction leaves gaps and does not
/// change ordinals. (A keyspace decoded from bytes numbers its versions again.) Without an archive all versions are
/// recent.
///
/// How versions leave memory (write-behind): `cut` returns the new versions. When the engine has made them durable,
/// `rebase` replaces them by its archive. Ordinals thus fall into three ranges:
///
///     0 ..< archiveEnd         in the archive; a removal is noted for the next cut
///     archiveEnd ..< cutEnd    returned by a cut, still in memory; a removal is applied here and noted too
///     cutEnd ..< nextOrdinal   new; a removal is applied here only
struct VersionLog: Sendable {
  private(set) var nextOrdinal: UInt64 = 0
  private var cutEnd: UInt64 = 0
  private var archiveEnd: UInt64 = 0

  private var recent = VersionTree()
  private(set) var archive: (any VersionArchive)?

  private var archivedBytes = 0
  private var handedOutBytes = 0
  private(set) var newBytes = 0

  /// Removals noted since the last cut.
  private var removals = ChunkedArray<KeyspaceChanges.Removal>()
  /// Whether the archive may still hold versions whose removal the last cut returned.
  private var isRemovalPending = false
  /// The main revisions of all versions below `cutEnd` and `archiveEnd` are at or below these.
  private var cutMain: Int64 = 0
  private var archiveMain: Int64 = 0

  init() {}

  /// A log whose versions are all in the archive.
  init(archive: any VersionArchive, nextOrdinal: UInt64, revision: Int64, archivedBytes: Int) {
    self.archive = archive
    self.archivedBytes = archivedBytes
    (self.nextOrdinal, cutEnd, archiveEnd) = (nextOrdinal, nextOrdinal, nextOrdinal)
    (cutMain, archiveMain) = (revision, revision)
  }

  /// Bytes of archived and recent versions. Versions removed from the archive count until the next rebase.
  var sizeInBytes: Int { archivedBytes + recentBytes }

  /// Bytes of the versions in memory.
  var recentBytes: Int { handedOutBytes + newBytes }

  /// Bytes of the new versions, plus a fixed amount for each removal that waits for a cut.
  var uncutBytes: Int { newBytes + removals.count * Self.bytesPerRemoval }
  private static let bytesPerRemoval = 64

  /// Whether a walk may visit versions that have been removed.
  var mayVisitRemoved: Bool { archive != nil && (isRemovalPending || !removals.isEmpty) }

  /// The version at `ordinal`, which must be kept.
  subscript(ordinal: UInt64) -> StoredVersion {
    if ordinal < archiveEnd, let archive { return archive.version(at: ordinal) }
    return recent[ordinal]
  }

  /// The lease of the version at `ordinal`, which must be kept.
  func lease(at ordinal: UInt64) -> LeaseID {
    if ordinal < archiveEnd, let archive { return archive.lease(at: ordinal) }
    return recent[ordinal].lease
  }

  /// Whether the version at `ordinal` is in memory.
  func isRecent(_ ordinal: UInt64) -> Bool { ordinal >= archiveEnd }

  mutating func append(_ version: consuming StoredVersion) {
    newBytes += version.sizeInBytes
    recent.append(version, at: nextOrdinal)
    nextOrdinal += 1
  }

  /// Removes a version, which must be kept.
  mutating func remove(_ reference: VersionReference, of key: Bytes) {
    let ordinal = reference.ordinal
    if ordinal >= archiveEnd {
      let bytes = recent.remove(ordinal).sizeInBytes
      if ordinal < cutEnd { handedOutBytes -= bytes } else { newBytes -= bytes }
    }
    if ordinal < cutEnd { removals.append(KeyspaceChanges.Removal(key: key, reference: reference)) }
  }

  /// Visits the versions made at main revision `main` or later, in order, with their ordinals, until `body` returns
  /// false. With `start`, begins at that ordinal instead; `main` must not be above the main revision of the version
  /// there.
  func forEach(from main: Int64, at start: UInt64? = nil, _ body: (UInt64, StoredVersion) -> Bool) {
    if let archive, main <= archiveMain, start ?? 0 < archiveEnd {
      let goesOn =
        if let start {
          archive.forEachVersion(at: start, from: main, below: archiveEnd, body)
        } else {
          archive.forEachVersion(from: main, below: archiveEnd, body)
        }
      guard goesOn else { return }
    }
    recent.forEach(from: start.map { .ordinal($0) } ?? .main(main), body)
  }
}

// MARK: - Write-behind

extension VersionLog {
  /// The result of a cut.
  struct Cut: Sendable {
    var ordinals: Range<UInt64>
    /// Holds the new versions and, below them, older ones.
    var versions: VersionTree
    var newBytes: Int
    var removals: ChunkedArray<KeyspaceChanges.Removal>
  }

  /// - Parameter revision: the keyspace's revision, at or above those of all versions.
  mutating func cut(at revision: Int64) -> Cut {
    let cut = Cut(ordinals: cutEnd..<nextOrdinal, versions: recent, newBytes: newBytes, removals: removals)
    cutEnd = nextOrdinal
    cutMain = revision
    handedOutBytes += newBytes
    newBytes = 0
    isRemovalPending = !removals.isEmpty
    removals = ChunkedArray()
    return cut
  }

  mutating func rebase(
    onto archive: any VersionArchive, below ordinal: UInt64, archivedBytes: Int
  ) -> DiscardedVersions {
    precondition(
      ordinal == cutEnd || ordinal == archiveEnd,
      "an archive up to ordinal \(ordinal), which is neither the last cut's end \(cutEnd) nor the last archive's")
    let discarded = DiscardedVersions(nodes: recent.removePrefix(below: ordinal), archive: self.archive)
    if ordinal == cutEnd {
      // If the cut had no new versions, this archive may be the cut's or a rewrite of the previous one: the removals
      // may still be pending.
      if ordinal > archiveEnd { isRemovalPending = false }
      handedOutBytes = 0
      archiveMain = cutMain
      archiveEnd = cutEnd
    }
    self.archive = archive
    self.archivedBytes = archivedBytes
    return discarded
  }
}
