/// Compares what was unlinked on a disk that is short with what the disk has gained. Times are on a monotonic clock.
package struct SpaceRelease: Sendable {
  /// Less than this disappears among the other changes of a disk.
  private static let minJudgedBytes: Int64 = 1 << 20
  /// Compressed files free more than this part of their size.
  private static let fruitfulShare: Int64 = 16

  /// Unlinked bytes that the disk has not shown yet. They count as free for a short wait, which no later deletion prolongs.
  package private(set) var unreleasedBytes: Int64 = 0
  /// The sum of the deletions that have freed next to nothing.
  package private(set) var fruitlessBytes: Int64 = 0
  private var waitsUntil = Int64.min
  private var lastFreeBytes: Int64 = 0
  private var stalledAtFreeBytes: Int64?

  package init() {}

  /// The last deletions have freed next to nothing, and the free space has not moved since. A snapshot or a clone holds the
  /// blocks.
  package var isStalled: Bool { stalledAtFreeBytes != nil }

  package static func isFruitless(deletedBytes: Int64, gainedBytes: Int64) -> Bool {
    deletedBytes >= minJudgedBytes && abs(gainedBytes) < deletedBytes / fruitfulShare
  }

  package mutating func unlinked(
    _ bytes: Int64, freeBefore: Int64, freeAfter: Int64, waitMilliseconds: Int64, at now: Int64
  ) {
    let gainedBytes = freeAfter - freeBefore
    if unreleasedBytes == 0 { waitsUntil = now + waitMilliseconds }
    unreleasedBytes += min(bytes, max(0, bytes - gainedBytes))
    lastFreeBytes = freeAfter
    if Self.isFruitless(deletedBytes: bytes, gainedBytes: gainedBytes) {
      fruitlessBytes += bytes
      stalledAtFreeBytes = freeAfter
    }
    measured(freeBytes: freeAfter, at: now)
  }

  package mutating func measured(freeBytes: Int64, at now: Int64) {
    let releasedBytes = min(unreleasedBytes, max(0, freeBytes - lastFreeBytes))
    if isStalled { fruitlessBytes = max(0, fruitlessBytes - releasedBytes) }
    unreleasedBytes = now < waitsUntil ? unreleasedBytes - releasedBytes : 0
    lastFreeBytes = freeBytes
    if let stalledAt = stalledAtFreeBytes, abs(freeBytes - stalledAt) >= Self.minJudgedBytes {
      stalledAtFreeBytes = nil
    }
  }
}
