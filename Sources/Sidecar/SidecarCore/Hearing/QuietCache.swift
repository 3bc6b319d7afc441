import Primitives

// Without the policy's `silence`, a cache ages even while no use of it is reported: because it is not used, or because
// its reports are lost without a visible fault. The operator is warned while there is still time to keep the contents.

/// Detects that a cache has been quiet for long. Entries used at the last report live for a whole TTL after it, so the
/// warning comes when half a TTL has passed, unless such pauses are normal for this cache.
package struct QuietWatch: Hashable, Sendable {
  /// Pauses in this range are learned as normal. They are typical of a cache that is used by day, or now and then.
  static let rhythmMilliseconds: ClosedRange<Int64> = 3_600_000...2 * 86_400_000
  /// The shortest time before a warning, because nobody would read it sooner. Entries with a TTL of a few seconds have
  /// expired by then.
  static let minPatienceMilliseconds: Int64 = 3_500
  /// The warning comes up to this much before half the TTL, to make up for the time until the cache is checked.
  static let maxHasteMilliseconds: Int64 = 2_000

  /// In lease time, like all times here.
  private let startedAt: Int64
  private var reportedAt: Int64?
  /// The longest pause that ended with new reports.
  private var usualPauseMilliseconds: Int64 = 0

  package init(at now: Int64) { startedAt = now }

  /// The time since which there has been no report, if that is long ago; otherwise nil.
  package mutating func look(_ hearing: CacheHearing, _ policy: CachePolicy, at now: Int64) -> Int64? {
    guard policy.warnsWhenQuiet, let last = hearing.quietSinceMilliseconds else { return nil }
    if let before = reportedAt, Self.rhythmMilliseconds.contains(last - before) {
      usualPauseMilliseconds = max(usualPauseMilliseconds, last - before)
    }
    reportedAt = max(reportedAt ?? last, last)
    // The quiet time begins again after a gap.
    let ends = hearing.records.values.map { policy.keepsWhenDeaf ? $0.unheardUntilMilliseconds : 0 }
    let isDeaf = policy.keepsWhenDeaf && hearing.state(policy, at: now) == .deaf
    let since = isDeaf ? now : ends.reduce(certain(last), max)
    return now - since >= patience(policy) ? since : nil
  }

  /// Reports that arrived before this process started may not have been recorded.
  private func certain(_ last: Int64) -> Int64 {
    last >= startedAt ? last : min(startedAt, last + CacheHearing.beatMilliseconds)
  }

  private func patience(_ policy: CachePolicy) -> Int64 {
    let half = policy.ttlMilliseconds / 2
    let haste = min(Self.maxHasteMilliseconds, policy.ttlMilliseconds / 8)
    return max(half - haste, usualPauseMilliseconds * 5 / 4, Self.minPatienceMilliseconds)
  }
}

/// The losses of a cache if no further report arrives.
package struct QuietForecast: Hashable, Sendable {
  package private(set) var entries = 0
  package private(set) var bytes: Int64 = 0
  /// Time from the moment at which the entries were examined.
  package private(set) var firstLossMilliseconds = Int64.max
  package private(set) var lastLossMilliseconds: Int64 = 0

  package init() {}

  package init(entries: Int, bytes: Int64, firstLossMilliseconds: Int64, lastLossMilliseconds: Int64) {
    self.entries = entries
    self.bytes = bytes
    self.firstLossMilliseconds = firstLossMilliseconds
    self.lastLossMilliseconds = lastLossMilliseconds
  }

  package mutating func add(_ entry: AgedEntry, isPinned: Bool) {
    guard !isPinned else { return }
    entries += 1
    ByteSum.add(entry.record.sizeBytes, to: &bytes)
    firstLossMilliseconds = min(firstLossMilliseconds, entry.remainingMilliseconds)
    lastLossMilliseconds = max(lastLossMilliseconds, entry.remainingMilliseconds)
  }
}
