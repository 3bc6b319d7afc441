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

  package enum Timing: Sendable { case inTime, overdue }

  /// The caller adds an entry to `overdue`, because one look does not prove that.
  package mutating func add(_ entry: AgedEntry, isPinned: Bool, _ aging: Aging) -> Timing {
    let (record, key) = (entry.record, entry.key)
    if isPinned {
      pinned.add(record)
      return .inTime
    }
    if aging.shorterLife(of: record, key) != nil {
      older.add(record)
      longestOlderTTLMilliseconds = max(longestOlderTTLMilliseconds, record.ttlMilliseconds)
    }
    if entry.isHeld { return .inTime }
    longestIdleMilliseconds = max(longestIdleMilliseconds ?? 0, entry.idleMilliseconds)
    let life = aging.life(of: record, key, ttlMilliseconds: aging.ttlMilliseconds(of: record, key))
    // The lease of an entry that was pinned runs on, however long the entry has been unused.
    guard entry.remainingMilliseconds <= 0 else { return .inTime }
    let tolerance = max(life.ttlMilliseconds / Self.toleranceShare, Self.minToleranceMilliseconds)
    // An import brings entries that have long been due, and they need a moment to go.
    let isImported = record.registeredAtMilliseconds > aging.now.wallMilliseconds - tolerance
    guard !isImported, aging.missingSinceMilliseconds == nil else { return .inTime }
    return life.remainingMilliseconds < -tolerance ? .overdue : .inTime
  }
}
