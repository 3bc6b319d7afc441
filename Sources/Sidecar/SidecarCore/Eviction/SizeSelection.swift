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
    init(_ entry: AgedEntry, sizeBytes: Int64) {
      key = entry.key
      self.sizeBytes = sizeBytes
      remainingMilliseconds = entry.remainingMilliseconds
      let holderIdle = max(0, entry.record.ttlMilliseconds - entry.remainingMilliseconds)
      idleMilliseconds = entry.isHeld ? min(entry.idleMilliseconds, holderIdle) : entry.idleMilliseconds
    }
  }

  private let marks: SizeMarks
  private let rules: CacheRules
  private var old: IdlestEntries
  private var young: IdlestEntries
  private let usage: DiskUsage
  /// Entries that exceed the limit by themselves. They go first, so that the others can stay.
  private var oversized: [Choice] = []
  private var stuckBytes: Int64 = 0
  package private(set) var liveBytes: Int64 = 0
  /// See `DiskUsage.extraBytes`.
  package private(set) var extraBytes: Int64 = 0

  /// `expectedBytes` is the approximate size of the cache. The exact size is known when all entries have been added.
  package init(expectedBytes: Int64, marks: SizeMarks, rules: CacheRules, usage: DiskUsage = DiskUsage()) {
    (self.marks, self.rules, self.usage) = (marks, rules, usage)
    liveBytes = usage.keptBytes(under: rules.policy.ownSize)
    stuckBytes = liveBytes
    old = IdlestEntries(neededBytes: expectedBytes &- marks.lowBytes)
    young = IdlestEntries(neededBytes: expectedBytes &- marks.hardBytes)
  }

  package mutating func add(_ entry: AgedEntry) {
    let bytes = usage.bytes(of: entry.key, sizeBytes: entry.record.sizeBytes, under: rules.policy.ownSize)
    liveBytes &+= bytes
    extraBytes &+= bytes &- entry.record.sizeBytes
    guard bytes > 0, !rules.isPinned(entry.key) else { return }
    guard !usage.isStuck(entry.key) else {
      stuckBytes &+= bytes
      return
    }
    let choice = Choice(entry, sizeBytes: bytes)
    let isOld = choice.idleMilliseconds >= marks.minAgeMilliseconds
    if bytes > (isOld ? marks.highBytes : marks.hardBytes) {
      oversized.append(choice)
    } else if isOld {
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
    plan.victims = oversized
    var left = oversized.reduce(marks.counted(of: bytes, stuckBytes: stuckBytes)) { $0 &- $1.sizeBytes }
    guard left > marks.highBytes else { return plan }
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
