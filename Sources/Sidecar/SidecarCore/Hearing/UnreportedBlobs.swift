/// The new blobs that listings have brought since the last report of a use. One listing may bring old blobs, or those of a
/// server that has crashed. If they keep coming, the cache is in use and its reports are lost.
package struct UnreportedBlobs: Hashable, Sendable {
  private struct Finds: Hashable {
    let firstAtMilliseconds: Int64
    var lastAtMilliseconds: Int64
    var count: Int64
  }

  /// Longer than one listing may take, and shorter than the hour between two.
  private static let maxPatienceMilliseconds: Int64 = 45 * 60_000
  /// Reports at another sidecar take this long to become known.
  private static let minPatienceMilliseconds: Int64 = 3_000

  private var adoptedCount: UInt64 = 0
  private var finds: Finds?

  package init() {}

  /// `adoptedCount` is the number of entries that listings have added so far. Times are those of the store's clock.
  package mutating func update(adoptedCount: UInt64, reportedAtMilliseconds: Int64?, at now: Int64) {
    let added = Int64(clamping: adoptedCount &- self.adoptedCount)
    self.adoptedCount = adoptedCount
    if added > 0 {
      finds = finds ?? Finds(firstAtMilliseconds: now, lastAtMilliseconds: now, count: 0)
      finds?.lastAtMilliseconds = now
      finds?.count += added
    }
    if let first = finds?.firstAtMilliseconds, let reportedAtMilliseconds, reportedAtMilliseconds >= first {
      finds = nil
    }
  }

  /// Their number if they have kept coming, and otherwise 0.
  package func count(under policy: CachePolicy) -> Int64 {
    guard let finds else { return 0 }
    let shortest = min(policy.silenceMilliseconds ?? policy.ttlMilliseconds, policy.ttlMilliseconds)
    let patience = min(Self.maxPatienceMilliseconds, max(Self.minPatienceMilliseconds, shortest / 2))
    return finds.lastAtMilliseconds - finds.firstAtMilliseconds >= patience ? finds.count : 0
  }
}
