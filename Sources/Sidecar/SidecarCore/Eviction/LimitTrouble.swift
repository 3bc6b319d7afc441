/// Why the limits on space of one cache are not kept although entries are evicted.
package struct LimitTrouble: Hashable, Sendable {
  /// The blobs that defeat a limit. See `KeptBlobs`.
  package var kept: EntryAmount?
  /// What the store holds, if that is above the hard mark and grows because deletions fall behind the uploads.
  package var storedBytes: Int64?

  package init() {}

  /// Whether kept blobs are the reason why the store is above its high mark.
  package static func isSizeLimitDefeated(
    by kept: EntryAmount, pinned: EntryAmount, _ totals: CacheTotals, _ marks: SizeMarks
  )
    -> Bool
  {
    let isExceeded = totals.liveBytes &+ totals.evictingBytes > marks.highBytes
    return isExceeded && kept.bytes > 0 && kept.bytes &+ pinned.bytes > marks.highBytes
  }

  /// Whether kept blobs are most of what could go, and the others cannot free `lackingBytes`.
  package static func isDiskDefeated(
    by kept: EntryAmount, pinned: EntryAmount, _ totals: CacheTotals, lackingBytes: Int64
  )
    -> Bool
  {
    let stored = EntryAmount(
      entries: totals.liveEntries &+ totals.evictingEntries, bytes: totals.liveBytes &+ totals.evictingBytes)
    let others = (stored - pinned - kept).shown
    return kept.entries > 0 && kept.entries >= others.entries && others.bytes < lackingBytes
  }
}

/// Notices a store that is above its hard mark, and has been growing for a while.
package struct GrowthWatch: Sendable {
  private static let spanMilliseconds: Int64 = 10_000

  private var earlier: (bytes: Int64, atMilliseconds: Int64)?
  package private(set) var isBehind = false

  package init() {}

  package mutating func take(storedBytes: Int64, _ marks: SizeMarks, at now: Int64) {
    guard storedBytes > marks.hardBytes else {
      self = GrowthWatch()
      return
    }
    if let earlier {
      guard now - earlier.atMilliseconds >= Self.spanMilliseconds else { return }
      isBehind = storedBytes > earlier.bytes
    }
    earlier = (storedBytes, now)
  }
}
