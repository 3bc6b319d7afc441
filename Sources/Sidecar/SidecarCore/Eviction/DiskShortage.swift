import Primitives

/// What a disk can run out of.
package enum DiskResource: Hashable, Sendable, CaseIterable {
  case bytes
  case inodes

  package func floor(of policy: CachePolicy) -> FreeSpaceFloor? {
    self == .bytes ? policy.freeSpace : policy.freeInodes
  }
}

/// Caches on one disk that has less free space than their floors require.
package struct DiskShortage: Hashable, Sendable {
  /// `JanitorReport.Disk.id`
  package var disk: String
  package var resource = DiskResource.bytes
  /// Bytes to free, by cache. With `countsEntries`, it is the number of entries.
  package var neededBytes: [String: Int64]
  /// The part of that which goes beyond the minimum.
  package var slackBytes: [String: Int64] = [:]
  /// See `SpacePlan.Store.missingOfHardMark`.
  package var hardMarkBytes: [String: Int64] = [:]
  /// How many entries without a size may be evicted before the disk is measured again.
  package var mostUnsized: Int
  /// The subscribers that have reported the disk, if it is a server's.
  package var servers: Set<String> = []
  /// The entries of a server have no sizes.
  package var lacksSizes = false

  package var countsEntries: Bool { resource == .inodes || lacksSizes }

  package init(disk: String, neededBytes: [String: Int64], mostUnsized: Int) {
    self.disk = disk
    self.neededBytes = neededBytes
    self.mostUnsized = mostUnsized
  }
}
