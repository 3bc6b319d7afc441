/// Tells from the counts of a cache when a quarter of it is new. A limit on space may then soon reach the entries that were
/// renewed before. Times are wall times in milliseconds.
package struct Turnover: Sendable {
  private static let newShare: Int64 = 4

  /// Entries that were registered after this time are new.
  private var newSince = Int64.min
  private var countBegin: Int64 = 0
  private var all = EntryAmount()
  private var new = EntryAmount()

  package init() {}

  /// A renewal covers hits for one window at most, so what came earlier does not matter.
  package mutating func beginCount(at now: Int64, windowMilliseconds: Int64) {
    newSince = max(newSince, now - windowMilliseconds)
    countBegin = now
    all = EntryAmount()
    new = EntryAmount()
  }

  package mutating func count(_ record: EntryRecord) {
    all.add(record)
    if record.registeredAtMilliseconds > newSince { new.add(record) }
  }

  /// Returns whether a quarter of the entries, or of their bytes, has come since it last returned true.
  package mutating func finishCount() -> Bool {
    let hasManyEntries = new.entries > all.entries / Self.newShare
    let hasManyBytes = new.bytes > all.bytes / Self.newShare
    guard hasManyEntries || hasManyBytes else { return false }
    newSince = countBegin
    return true
  }
}
