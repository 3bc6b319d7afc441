/// Keeps one round of evictions within `DiskShortage.mostShare`. A victim that stays, for example because a pinned entry
/// refers to it, leaves its place to the next.
package struct RoundLimit: Sendable {
  private static let pageEntries = 500

  /// The caches before the round.
  package let live: EntryAmount
  /// The caller adds what each page has really evicted.
  package var evicted = EntryAmount()
  package let hasVictims: Bool
  private let shortage: DiskShortage
  private var victims: ArraySlice<SpaceSelection.Victim>

  /// `victims` are in the order of their last use.
  package init(_ victims: [SpaceSelection.Victim], for shortage: DiskShortage, live: EntryAmount) {
    self.victims = victims[...]
    self.shortage = shortage
    self.live = live
    hasVictims = !victims.isEmpty
  }

  /// Nil at the end of the round. The first victim goes whatever its size.
  package mutating func nextPage() -> [SpaceSelection.Victim]? {
    var page: [SpaceSelection.Victim] = []
    var planned = evicted
    while page.count < Self.pageEntries, let victim = victims.first {
      planned += EntryAmount(entries: 1, bytes: shortage.resource == .bytes ? victim.sizeBytes : 0)
      if let most = shortage.mostShare, planned.entries > 1, planned.share(of: live) > most { break }
      page.append(victims.removeFirst())
    }
    return page.isEmpty ? nil : page
  }
}
