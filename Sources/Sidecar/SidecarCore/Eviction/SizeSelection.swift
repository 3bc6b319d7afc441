import Primitives

/// Picks the entries that the size marks evict: the least recently used, as many as necessary. At most about
/// twice that number is kept in memory.
package struct SizeSelection: Sendable {
  package struct Choice: Hashable, Sendable {
    package var key: Bytes
    package var sizeBytes: Int64
    package var remainingMilliseconds: Int64
    package var idleMilliseconds: Int64

    /// An entry that is held counts as used when the entry that holds it was.
    init(_ entry: AgedEntry) {
      key = entry.key
      sizeBytes = entry.record.sizeBytes
      remainingMilliseconds = entry.remainingMilliseconds
      let holderIdle = max(0, entry.record.ttlMilliseconds - entry.remainingMilliseconds)
      idleMilliseconds = entry.isHeld ? min(entry.idleMilliseconds, holderIdle) : entry.idleMilliseconds
    }
  }

  private let marks: SizeMarks
  private let rules: CacheRules
  private var old: IdlestEntries
  private var young: IdlestEntries
  package private(set) var liveBytes: Int64 = 0

  /// `expectedBytes` is the approximate size of the cache. The exact size is known when all entries have been added.
  package init(expectedBytes: Int64, marks: SizeMarks, rules: CacheRules) {
    self.marks = marks
    self.rules = rules
    old = IdlestEntries(neededBytes: expectedBytes &- marks.lowBytes)
    young = IdlestEntries(neededBytes: expectedBytes &- marks.hardBytes)
  }

  package mutating func add(_ entry: AgedEntry) {
    liveBytes &+= entry.record.sizeBytes
    guard entry.record.sizeBytes > 0, !rules.isPinned(entry.key) else { return }
    let choice = Choice(entry)
    if choice.idleMilliseconds >= marks.minAgeMilliseconds {
      old.add(choice)
    } else {
      young.add(choice)
    }
  }

  package struct Plan: Hashable, Sendable {
    package var victims: [Choice] = []
    /// Some victims were used within the minimum age, or evicting all candidates is not enough.
    package var isAlarming = false

    package init() {}
  }

  /// The entries to evict if the cache holds `bytes`. There are none unless that is above the high mark.
  package mutating func plan(bytes: Int64) -> Plan {
    var plan = Plan()
    guard bytes > marks.highBytes else { return plan }
    var left = bytes
    for choice in old.take() where left > marks.lowBytes {
      plan.victims.append(choice)
      left &-= choice.sizeBytes
    }
    guard left > marks.hardBytes else { return plan }
    plan.isAlarming = true
    for choice in young.take() where left > marks.hardBytes {
      plan.victims.append(choice)
      left &-= choice.sizeBytes
    }
    return plan
  }
}
