import SidecarCore

/// The bins into which a cache's deadlines are sorted. They fit the TTL: days for a week, seconds for ten seconds.
package struct DeadlineScale: Hashable, Sendable {
  /// The width of a bin as it is shown.
  package let shownMilliseconds: Int64
  /// The bins from now to the end of the longest lease that the policy's own TTL gives.
  package let shownCount: Int

  /// Each shown bin is counted in this many parts, because "from now on" moves.
  static let partsPerBin = 16
  package static let dayMilliseconds: Int64 = 86_400_000
  private static let maxBins: Int64 = 15
  private static let widths: [Int64] =
    [100, 200, 500]
    + [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200].map { $0 * 1_000 }
    + [1, 2, 3, 7, 14, 30, 61, 91, 182, 365].map { $0 * dayMilliseconds }

  package init(_ policy: CachePolicy) {
    let longest =
      policy.longestLeaseMilliseconds(ttlMilliseconds: policy.ttlMilliseconds)
    shownMilliseconds = Self.width(covering: longest)
    shownCount = Int(longest / shownMilliseconds) + 1
  }

  /// The smallest of the usual widths of which at most 15 are needed for this time.
  package static func width(covering longest: Int64) -> Int64 {
    widths.first { longest / $0 < maxBins } ?? longest / maxBins + 1
  }

  var partMilliseconds: Int64 { shownMilliseconds / Int64(Self.partsPerBin) }
  var shownParts: Int { shownCount * Self.partsPerBin }
  /// More than is shown, so that time can pass until the next count.
  var countedParts: Int { (shownCount + max(1, shownCount / 4)) * Self.partsPerBin }
}
