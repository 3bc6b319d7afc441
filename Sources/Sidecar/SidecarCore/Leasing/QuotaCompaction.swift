import Primitives

/// Decides when a sidecar compacts the keyspace of its node, whatever the node's own settings for compaction are.
///
/// A compaction takes the history from all clients. So the sidecar waits until the old versions that it has left would not
/// fit into the room that remains below the quota's warning mark, or on a full disk.
package struct QuotaCompaction: Sendable {
  /// What old versions may take of the state's reserve on a full disk.
  private static let fullDiskBytes = Int64(Limits.diskReserveBytes / 8)
  /// A change leaves about so many times its own size behind: the former version, a tombstone, and their bookkeeping.
  private static let leftShare: Int64 = 4
  /// A read of an old revision protects it for so many looks, because the next page follows.
  private static let readLooks = 8
  /// A long read can hold compactions back for minutes, so a registration waits at most this long for one.
  package static let maxWaitMilliseconds: Int64 = 4_000

  private var leftBytes: Int64 = 0
  /// What `leftBytes` was at the last look.
  private var settledBytes: Int64 = 0
  /// The revision at the last look. Watches have had time to get that far.
  private var settledRevision: Int64 = 0
  private var read: (revision: Int64, looksLeft: Int)?

  package init() {}

  package mutating func noteChanges(bytes: Int) { leftBytes += Int64(bytes) * Self.leftShare }

  /// Returns false if these registrations must wait for a compaction. Otherwise it counts them, because each may replace a
  /// version of its own size.
  ///
  /// On a full disk, a burst could use up the state's reserve between two looks. No compaction helps after that, because it
  /// cannot be stored either.
  package mutating func admitRegistrations(bytes: Int, isDiskFull: Bool, waitedMilliseconds: Int64) -> Bool {
    if isDiskFull, leftBytes > Self.fullDiskBytes, waitedMilliseconds < Self.maxWaitMilliseconds { return false }
    leftBytes += Int64(bytes)
    return true
  }

  package mutating func noteRead(at revision: Int64) { read = (revision, Self.readLooks) }

  /// Returns the revision to compact to, or nil.
  package mutating func look(
    _ space: StoreSpace?, isDiskFull: Bool, revision: Int64, compacted: Int64, isCompacting: Bool
  ) -> Int64? {
    let room = min(space.map { max(0, $0.warningBytes - $0.usedBytes) } ?? .max, isDiskFull ? Self.fullDiskBytes : .max)
    let target = min(settledRevision, read?.revision ?? .max)
    defer { (settledRevision, settledBytes) = (revision, leftBytes) }
    read = read.flatMap { $0.looksLeft > 1 ? ($0.revision, $0.looksLeft - 1) : nil }
    guard leftBytes > room, !isCompacting else { return nil }
    // If a read has held the target back, the old versions since then are still there. Changes after the target have left old
    // versions, too.
    if target == settledRevision { leftBytes = max(leftBytes - settledBytes, target == revision ? 0 : 1) }
    return target > compacted ? target : nil
  }
}
