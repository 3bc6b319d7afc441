/// The wait for a cache's disk, while its folder is a bare mount point.
package struct MountWait: Sendable {
  /// A shorter TTL must not end the wait before somebody has had the time to repair the disk.
  private static let leastPatienceMilliseconds = 7 * FileTimes.dayMilliseconds

  /// Nothing has recorded the disk, and no scan has confirmed yet that one is missing.
  package var isGuess: Bool
  /// On the monotonic clock.
  private let begunAtMilliseconds: Int64

  package init(isGuess: Bool, at now: Int64) {
    self.isGuess = isGuess
    begunAtMilliseconds = now
  }

  /// Whether it goes on after a scan. If no file is absent, the cache has moved here, or has nothing to lose.
  package func goesOn(absentCount: Int, foundCount: Int, ttlMilliseconds: Int64, at now: Int64) -> Bool {
    let hasPatience = now - begunAtMilliseconds < max(ttlMilliseconds, Self.leastPatienceMilliseconds)
    return hasPatience && absentCount > (isGuess ? foundCount : 0)
  }
}
