import Primitives
import SpaceRule

/// The entries of one folder with their sizes and last uses, as its own machine knows them. The cluster knows neither
/// which machine has a file, nor the uses within an entry's window.
package struct RootLedger: Sendable {
  private struct Record {
    var usedMilliseconds: Int64
    var bytes: Int64
    var inodes: Int32
    /// The number of the last walk before which, or in which, it was seen.
    var walk: UInt16
    var isStuck: Bool
  }

  package private(set) var totalBytes: Int64 = 0
  /// False until a walk has ended.
  package private(set) var isComplete = false
  private var records: [Bytes: Record] = [:]
  private var walk: UInt16 = 0

  package init() {}

  /// Records what an entry takes. The times of a file that is known already add nothing: a backup may have set them.
  package mutating func weigh(_ key: Bytes, _ entry: FolderEntry, bytes: Int64, isStuck: Bool) {
    let former = records[key]
    totalBytes += bytes - (former?.bytes ?? 0)
    records[key] = Record(
      usedMilliseconds: former.map { max($0.usedMilliseconds, entry.times.written) } ?? entry.lastUseByTimes,
      bytes: bytes, inodes: Int32(clamping: entry.inodes), walk: walk, isStuck: isStuck)
  }

  package mutating func noteUse(of key: Bytes, at milliseconds: Int64) {
    guard let used = records[key]?.usedMilliseconds, used < milliseconds else { return }
    records[key]?.usedMilliseconds = milliseconds
  }

  package mutating func remove(_ key: Bytes) { totalBytes -= records.removeValue(forKey: key)?.bytes ?? 0 }

  package mutating func beginWalk() { walk &+= 1 }

  /// Forgets the entries that were not weighed since `beginWalk`.
  package mutating func endWalk() {
    for key in records.filter({ $0.value.walk != walk }).keys { remove(key) }
    isComplete = true
  }

  // MARK: Space

  /// Completes a store that has its limits.
  package func fill(_ store: inout SpacePlan.Store, now: Int64, isPinned: (Bytes) -> Bool) {
    store.remainingBytes += totalBytes
    for (key, record) in records where !isPinned(key) {
      let gain = UseOrder.Gain(folderBytes: record.bytes, diskBytes: record.bytes, inodes: Int64(record.inodes))
      if record.isStuck {
        store.undeletableBytes += record.bytes
      } else if Self.isOversized(record, store.sizeLimit, now: now) {
        store.remainingBytes -= record.bytes
        store.freed += gain
      } else if record.bytes > 0 || store.missing.inodes > 0 {
        store.candidates.add(Self.rank(key, record), gain)
      }
    }
  }

  /// The entries that the plan for this store takes, the least recently used first.
  package func victims(
    of decision: SpacePlan.Decision, in store: SpacePlan.Store, now: Int64, isPinned: (Bytes) -> Bool
  )
    -> [Bytes]
  {
    let taken = records.filter { key, record in
      let isWorthDeleting = !record.isStuck && (record.bytes > 0 || store.missing.inodes > 0)
      guard isWorthDeleting else { return false }
      let isDue = Self.isOversized(record, store.sizeLimit, now: now) || decision.takes(Self.rank(key, record))
      return isDue && !isPinned(key)
    }
    return taken.sorted { $0.value.usedMilliseconds < $1.value.usedMilliseconds }.map(\.key)
  }

  /// Nil for an entry that is not known.
  package func lastUse(of key: Bytes) -> Int64? { records[key]?.usedMilliseconds }

  private static func isOversized(_ record: Record, _ limit: SizeLimit?, now: Int64) -> Bool {
    limit?.isOversized(bytes: record.bytes, idleMilliseconds: now - record.usedMilliseconds) == true
  }

  private static func rank(_ key: Bytes, _ record: Record) -> UseOrder.Rank {
    UseOrder.Rank(usedMilliseconds: record.usedMilliseconds, name: pathHash(key.array))
  }
}
