import SidecarCore

/// The outcome of aging in one cache, from a walk over its live entries. It does not rely on the evictor.
package struct AgeSurvey: Hashable, Sendable {
  /// An entry is overdue when it should have gone by this part of its TTL ago.
  private static let toleranceShare: Int64 = 4
  private static let minToleranceMilliseconds: Int64 = 10_000

  /// The longest time for which an entry that ages has been unused; nil if there is none.
  package var longestIdleMilliseconds: Int64?
  package var overdue = EntryAmount()
  /// The entries that still have a longer TTL than the policy gives them.
  package var older = EntryAmount()
  package var longestOlderTTLMilliseconds: Int64 = 0
  package var pinned = EntryAmount()

  package init() {}

  package mutating func add(_ entry: AgedEntry, isPinned: Bool, _ aging: Aging) {
    let (record, key) = (entry.record, entry.key)
    if isPinned { return pinned.add(record) }
    if aging.shorterLife(of: record, key) != nil {
      older.add(record)
      longestOlderTTLMilliseconds = max(longestOlderTTLMilliseconds, record.ttlMilliseconds)
    }
    if entry.isHeld { return }
    longestIdleMilliseconds = max(longestIdleMilliseconds ?? 0, entry.idleMilliseconds)
    let life = aging.life(of: record, key, ttlMilliseconds: aging.ttlMilliseconds(of: record, key))
    // The lease of an entry that was pinned runs on, however long the entry has been unused.
    guard entry.remainingMilliseconds <= 0 else { return }
    let tolerance = max(life.ttlMilliseconds / Self.toleranceShare, Self.minToleranceMilliseconds)
    // An import brings entries that have long been due, and they need a moment to go.
    let isImported = record.registeredAtMilliseconds > aging.now.wallMilliseconds - tolerance
    if life.remainingMilliseconds < -tolerance, !isImported, aging.missingSinceMilliseconds == nil {
      overdue.add(record)
    }
  }
}
