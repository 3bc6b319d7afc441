import Keyspace
import LogStorage

/// The result of a commit, all of it durable.
package struct EngineCommit: Sendable {
  package var appliedIndex: UInt64
  package var appliedTerm: UInt64
  /// Arguments for `StateMachine.rebase`: the archive, the ordinal at which it ends, and its logical bytes.
  package var archive: any VersionArchive
  package var belowOrdinal: UInt64
  package var archivedBytes: Int

  package init(
    appliedIndex: UInt64, appliedTerm: UInt64, archive: any VersionArchive, belowOrdinal: UInt64, archivedBytes: Int
  ) {
    self.appliedIndex = appliedIndex
    self.appliedTerm = appliedTerm
    self.archive = archive
    self.belowOrdinal = belowOrdinal
    self.archivedBytes = archivedBytes
  }
}

package struct EngineSizes: Hashable, Sendable {
  /// The file's size.
  package var fileBytes: Int64
  /// The part of the file that is not free for reuse.
  package var inUseBytes: Int64
  /// The part that the last commit has made free by writing changed copies.
  package var replacedBytes: Int64
  /// The disk has no room for the whole reserve. See `EngineOptions.keepsReserve`.
  package var isShortOfReserve = false

  package init(fileBytes: Int64 = 0, inUseBytes: Int64 = 0, replacedBytes: Int64 = 0) {
    self.fileBytes = fileBytes
    self.inUseBytes = inUseBytes
    self.replacedBytes = replacedBytes
  }
}

package struct EngineOptions: Sendable {
  /// Skips every sync: for tests and temporary clusters.
  package var unsafeNoSync = false
  /// Address space for the file: its maximum size.
  package var mapBytes: Int
  /// Keeps blocks of the disk allocated behind the file's end, so that it can still grow when the disk is full.
  package var keepsReserve = false
  package var hasSmallReserve = false
  /// References after which a run of keys is full. Only tests change it.
  package var runLength = EngineLimits.runLength
  /// Learns how far the opening is.
  package var progress: OpeningProgress?

  /// - Parameter mapBytes: nil for 1 TiB, or as much of it as the system allows.
  package init(unsafeNoSync: Bool = false, mapBytes: Int? = nil) {
    self.unsafeNoSync = unsafeNoSync
    self.mapBytes = mapBytes ?? EngineLimits.mapBytes
  }
}
