import Logging
import Primitives
import SidecarCore

/// Handles evictions that wait because no client has ever subscribed. It counts them, warns about them, and drops them
/// after the policy's `unclaimed-after`.
final class UnclaimedEvictions: Sendable {
  private let context: SidecarContext
  private let committer: AcknowledgementCommitter
  private let logger: Logger

  init(context: SidecarContext, committer: AcknowledgementCommitter, logger: Logger) {
    self.context = context
    self.committer = committer
    self.logger = logger
  }

  /// The caches whose policy drops unclaimed evictions.
  var caches: Set<String> {
    Set(context.caches.values.lazy.filter { $0.policy.unclaimedAfterMilliseconds != nil }.map(\.name))
  }

  /// Drops the evictions that are old enough and have no subscriber.
  func drop(_ pending: [OwedScan.Pending]) async throws(SidecarStoreError) {
    let now = context.clock.wallMilliseconds()
    let directory = committer.roster.directory
    let due = pending.filter { eviction in
      guard let after = context.caches[eviction.entry.cache]?.policy.unclaimedAfterMilliseconds else { return false }
      return eviction.decidedAtMilliseconds > 0 && now - eviction.decidedAtMilliseconds >= after
        && directory.waiters(for: eviction.sequence, cache: eviction.entry.cache).isEmpty
    }
    if due.isEmpty { return }
    // A client that has subscribed in the meantime must be notified of them. In that case nothing is dropped.
    let count = try await committer.drop(due, rosterRevision: directory.rosterRevision)
    if count == 0 { return }
    context.metrics.countUnclaimedDropped(count)
    logger.warning(
      "evictions were dropped, because no subscriber received them within unclaimed-after",
      metadata: ["count": "\(count)"])
  }

  /// Counts unclaimed evictions after a scan. It is enough to check the highest number: a subscriber that waits for any
  /// eviction waits for that one, too.
  func note(_ totals: [String: CacheTotals]) {
    let directory = committer.roster.directory
    var counts: [String: Int] = [:]
    for (cache, totals) in totals where totals.evictingEntries > 0 && context.caches[cache] != nil {
      guard directory.waiters(for: .max, cache: cache).isEmpty else { continue }
      counts[cache] = Int(totals.evictingEntries)
    }
    context.metrics.setUnclaimed(counts)
    if !counts.isEmpty {
      logger.warning(
        "evictions wait, but there is no subscriber",
        metadata: ["caches": "\(counts.keys.sorted().joined(separator: ", "))"])
    }
  }
}
