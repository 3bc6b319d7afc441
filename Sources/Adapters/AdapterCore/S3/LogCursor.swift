import Primitives
import SidecarCore

/// Knows which objects of an access log have been read, and whether the log still arrives. Times are those of the wall
/// clock. Nothing has to survive a restart, because a record that is read twice changes nothing.
package struct LogCursor: Sendable {
  /// Names with the day of their records are out of order by this time and by `late`.
  private static let dayMilliseconds: Int64 = 86_400_000
  private static let intervalsMilliseconds: ClosedRange<Int64> = 250...600_000
  private static let roundsPerMargin: Int64 = 16

  /// A listing begins after this key. All logs up to it are so old that no more arrive among them.
  package private(set) var settled: Bytes?
  private var isSettling = false
  /// When each log that was read has been written.
  private var read: [Bytes: Int64] = [:]
  private var newestRecord: Int64?
  private var (oldestWanted, oldestUnsettled): (Int64, Int64) = (0, 0)

  package init() {}

  package static func intervalMilliseconds(_ policy: CachePolicy) -> Int64 {
    min(
      max(policy.lateMilliseconds / roundsPerMargin, intervalsMilliseconds.lowerBound), intervalsMilliseconds.upperBound
    )
  }

  /// Begins a listing.
  package mutating func begin(_ policy: CachePolicy, at now: Int64) {
    // New logs may have names that sort before the old ones, as after a change of the store's settings.
    if newestRecord ?? .min < now - policy.lateMilliseconds / 2 { settled = nil }
    let ttl = policy.rules.compactMap(\.ttlMilliseconds).reduce(policy.ttlMilliseconds, max)
    oldestWanted = now - policy.longestLeaseMilliseconds(ttlMilliseconds: ttl)
    oldestUnsettled = now - policy.lateMilliseconds - Self.dayMilliseconds
    read = read.filter { [oldestWanted] in $0.value >= oldestWanted }
    isSettling = true
  }

  /// Returns the logs of a page that have to be read.
  package mutating func unread(among page: [StoredObject]) -> [StoredObject] {
    page.filter { log in
      let isDone = log.modifiedAtMilliseconds < oldestWanted || log.sizeBytes == 0 || read[log.key] != nil
      isSettling = isSettling && isDone && log.modifiedAtMilliseconds < oldestUnsettled
      if isSettling { settled = log.key }
      return !isDone
    }
  }

  /// Call this when the sidecar has the uses in these logs.
  package mutating func noteRead(_ logs: some Sequence<StoredObject>, newestRecord time: Int64) {
    for log in logs { read[log.key] = log.modifiedAtMilliseconds }
    if time > newestRecord ?? .min { newestRecord = time }
  }

  /// The janitor sends a request to the bucket in each round, so a log that works has a record of that age.
  package func isCurrent(_ policy: CachePolicy, at now: Int64) -> Bool {
    newestRecord ?? .min >= now - policy.lateMilliseconds - 2 * Self.intervalMilliseconds(policy)
  }
}
