import Primitives
import SpaceRule

/// The space that the entries of a folder take on its disk. A record has only the length of its file, and most files take
/// that length in whole blocks. So only the others are remembered: directories, and sparse, compressed or linked files.
package struct DiskUsage: Sendable {
  /// Some file systems name a much larger block than small files take.
  package static let maxBlockBytes: Int64 = 4_096

  package var blockBytes: Int64 = 1
  /// False until the folder has been scanned. No limit evicts before that.
  package var isMeasured = true
  /// A size limit that was chosen while limits counted lengths. Under it, no entry counts more than its length.
  package var lengthLimitBytes: Int64?
  /// How much more than their lengths the live entries counted when they were last added up.
  package var extraBytes: Int64 = 0
  /// What has arrived among the entries, and is never deleted.
  package var keptBytes: Int64 = 0
  /// What the entries take, if the janitor adds them up itself. The cluster's sum includes those of other machines.
  package var ownBytes: Int64?
  /// What the sidecar's last plan has left in the store.
  package var kept: SpacePlan.Kept?
  /// For this long after its last use, a workspace is not evicted for space.
  private var holdMilliseconds: Int64 = 0
  /// These are indexed by the hash of the key.
  private var workspaces: Set<Int> = []
  private var exceptions: [Int: Int64] = [:]
  private var stuck: Set<Int> = []

  /// Every entry counts its length.
  package init() {}

  /// `isStuck`: the entry cannot be deleted, or its deletion would free nothing. The defaults forget the entry.
  package mutating func set(_ key: Bytes, sizeBytes: Int64 = 0, diskBytes: Int64 = 0, isStuck: Bool = false) {
    let hash = key.hashValue
    exceptions[hash] = diskBytes == rounded(sizeBytes) ? nil : diskBytes
    if isStuck { stuck.insert(hash) } else { stuck.remove(hash) }
    if sizeBytes == 0, diskBytes == 0 { workspaces.remove(hash) }
  }

  /// The time is the same for all entries of a folder that have one.
  package mutating func hold(_ key: Bytes, forMilliseconds time: Int64) {
    holdMilliseconds = time
    if time > 0 { workspaces.insert(key.hashValue) }
  }

  func isUndeletable(_ key: Bytes, idleMilliseconds: Int64) -> Bool {
    let isHeld = idleMilliseconds < holdMilliseconds && workspaces.contains(key.hashValue)
    return isHeld || isStuck(key)
  }

  /// For an entry that takes more or less of the disk although its length is the same. The sum follows at once.
  package mutating func correct(_ key: Bytes, sizeBytes: Int64, diskBytes: Int64) {
    extraBytes &+= diskBytes &- bytes(of: key, sizeBytes: sizeBytes)
    set(key, sizeBytes: sizeBytes, diskBytes: diskBytes, isStuck: isStuck(key))
  }

  /// The part of `keptBytes` that counts towards these marks.
  package func keptBytes(under marks: SizeMarks?) -> Int64 { marks?.limit.counted(ofUndeletable: keptBytes) ?? 0 }

  var isOfFolder: Bool { blockBytes > 1 }
  package var hasStuckEntries: Bool { !stuck.isEmpty }

  func isStuck(_ key: Bytes) -> Bool { !stuck.isEmpty && stuck.contains(key.hashValue) }

  /// What the entry counts towards this limit. Without a limit, it is the space on the disk.
  package func bytes(of key: Bytes, sizeBytes: Int64, under marks: SizeMarks? = nil) -> Int64 {
    let bytes = (exceptions.isEmpty ? nil : exceptions[key.hashValue]) ?? rounded(sizeBytes)
    return countsLengths(under: marks) ? min(bytes, sizeBytes) : bytes
  }

  package func countsLengths(under marks: SizeMarks?) -> Bool { marks != nil && marks?.highBytes == lengthLimitBytes }

  private func rounded(_ bytes: Int64) -> Int64 { (bytes &+ blockBytes &- 1) / blockBytes &* blockBytes }
}
