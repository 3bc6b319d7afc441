import TextFormats

/// Gives adopted blobs idle times in the order of their uploads, so that a limit takes the oldest first.
///
/// The true age would expire old blobs that are still read. So all ages are squeezed into the window, by which each lease is
/// longer than its TTL.
package struct AdoptionOrder: Sendable {
  /// Blobs of more than ten years count as equally old.
  private static let maxAgeMilliseconds = 3_650 * 86_400_000.0
  /// In a window of less than this part of the TTL, the delays of the calls would decide the order.
  private static let ttlPerShortestSpan: Int64 = 1_000

  private var spanMilliseconds: Int64 = 0
  private var listedAtMilliseconds: Int64 = 0

  /// An order in which all blobs are new.
  package init() {}

  /// `policy` is that of the cache in the HTTP API. All times here are those of the wall clock.
  package init(policy: JSONValue, listedAtMilliseconds: Int64) {
    let ttls = ([policy] + policy.list("rules")).compactMap { $0.milliseconds("ttl") }
    let shortestTTL = ttls.min() ?? 0
    let window = min(policy.milliseconds("window") ?? 0, shortestTTL / 2)
    spanMilliseconds = max(window, shortestTTL / Self.ttlPerShortestSpan)
    self.listedAtMilliseconds = listedAtMilliseconds
  }

  /// Half of the span is for the ages. The other half is for the time that the listing takes, so that all batches agree.
  package func idleMilliseconds(writtenAt written: Int64, now: Int64) -> Int64 {
    let age = max(0, Double(listedAtMilliseconds) - Double(written))
    // The fourth root leaves room for minutes as well as for months.
    let share = min(1, age / Self.maxAgeMilliseconds).squareRoot().squareRoot()
    let squeezed = listedAtMilliseconds - Int64(share * Double(spanMilliseconds / 2))
    // A blob that is newer than its last use would veto its eviction.
    let used = max(squeezed, written)
    return min(max(0, now - used), spanMilliseconds)
  }
}
