/// The wait for a cache's disk, while its folder is a bare mount point.
package struct MountWait: Sendable {
  /// What says that a disk is missing.
  package enum Ground: Sendable {
    /// The data of a release that has not recorded the disk.
    case guess
    /// The record of the disk, or /etc/fstab.
    case record
    /// A scan has not found most of the cache's files in this folder. Those that arrive later do not change that.
    case scan
  }

  /// A shorter TTL must not end the wait before somebody has had the time to repair the disk.
  private static let leastPatienceMilliseconds = 7 * FileTimes.dayMilliseconds

  package var ground: Ground
  /// On the monotonic clock.
  private let begunAtMilliseconds: Int64

  package init(_ ground: Ground, at now: Int64) {
    self.ground = ground
    begunAtMilliseconds = now
  }

  /// Whether it goes on after a scan. If no file is absent, the cache has nothing to lose.
  package func goesOn(absentCount: Int, foundCount: Int, ttlMilliseconds: Int64, at now: Int64) -> Bool {
    let hasPatience = now - begunAtMilliseconds < max(ttlMilliseconds, Self.leastPatienceMilliseconds)
    let hasMovedHere = ground != .scan && foundCount > absentCount
    return hasPatience && absentCount > 0 && !hasMovedHere
  }
}
