import Primitives

/// What an `IdleOrder` keeps of an entry.
struct IdleEntry: Sendable {
  /// An order may have a key twice, because a listing has corrected its size.
  struct Version: Hashable {
    let key: Bytes
    let sizeBytes: Int64
  }

  let key: Bytes
  let sizeBytes: Int64
  var remainingMilliseconds: Int64 = 0
  var idleMilliseconds: Int64

  init(key: Bytes, sizeBytes: Int64, idleMilliseconds: Int64) {
    self.key = key
    self.sizeBytes = sizeBytes
    self.idleMilliseconds = idleMilliseconds
  }

  /// An entry that is held counts as used when the entry that holds it was.
  init(_ entry: AgedEntry, sizeBytes: Int64) {
    key = entry.key
    self.sizeBytes = sizeBytes
    remainingMilliseconds = entry.remainingMilliseconds
    let holderIdle = max(0, entry.record.ttlMilliseconds - entry.remainingMilliseconds)
    idleMilliseconds = entry.isHeld ? min(entry.idleMilliseconds, holderIdle) : entry.idleMilliseconds
  }

  var version: Version { Version(key: key, sizeBytes: sizeBytes) }
  var amount: EntryAmount { EntryAmount(entries: 1, bytes: sizeBytes) }

  func aged(byMilliseconds time: Int64) -> IdleEntry {
    var later = self
    later.idleMilliseconds += time
    return later
  }

  static func isBefore(_ one: IdleEntry, _ other: IdleEntry) -> Bool {
    one.idleMilliseconds == other.idleMilliseconds ? one.key < other.key : one.idleMilliseconds > other.idleMilliseconds
  }
}
