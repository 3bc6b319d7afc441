import Primitives

/// Compares what was unlinked for the minimum free space with what the disk has gained.
///
/// Unlinked bytes count as free until the disk shows them, because btrfs and ZFS release blocks late. If the free space
/// did not move at all, a snapshot or another link holds the blocks, and evictions pause until it rises.
package struct SpaceRelease: Sendable {
  /// Less than this disappears among the other changes of a disk.
  private static let minJudgedBytes: Int64 = 1 << 20
  /// Twice the interval of btrfs' commits.
  private static let releaseMilliseconds: Int64 = 60_000

  package private(set) var unreleasedBytes: Int64 = 0
  package private(set) var isStalled = false
  private var lowestFreeBytes = Int64.max
  private var validUntil = Int64.min
  /// A writer may have hidden the gain, so one more round is tried after each pause.
  private var pauses = Backoff(firstMilliseconds: 1_800_000, longestMilliseconds: FileTimes.dayMilliseconds)

  package init() {}

  package mutating func unlinked(_ bytes: Int64, freeBefore: Int64, freeAfter: Int64, at now: Int64) {
    unreleasedBytes += bytes
    lowestFreeBytes = min(lowestFreeBytes, freeBefore)
    validUntil = max(validUntil, now + Self.releaseMilliseconds)
    measured(freeBytes: freeAfter, at: now)
    guard !isStalled, unreleasedBytes >= Self.minJudgedBytes, abs(freeAfter - freeBefore) < bytes / 4 else { return }
    (isStalled, validUntil) = (true, now + pauses.nextMilliseconds())
  }

  package mutating func measured(freeBytes: Int64, at now: Int64) {
    guard unreleasedBytes > 0 else { return }
    lowestFreeBytes = min(lowestFreeBytes, freeBytes)
    if freeBytes - lowestFreeBytes >= unreleasedBytes / 2 {
      self = SpaceRelease()
    } else if now >= validUntil {
      (unreleasedBytes, isStalled, lowestFreeBytes) = (0, false, .max)
    }
  }
}
