import Primitives
import SpaceRule

/// Asks `SpacePlan` which entries of a cache the size marks evict. At most about twice that number is kept in memory.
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

    /// The rank of the choice at this place of a sorted list, with the present moment as time 0.
    func rank(at place: Int) -> UseOrder.Rank { .init(usedMilliseconds: 0 &- idleMilliseconds, name: UInt64(place)) }

    var gain: UseOrder.Gain { .init(folderBytes: sizeBytes, diskBytes: sizeBytes, unsized: sizeBytes == 0 ? 1 : 0) }
  }

  package struct Plan: Hashable, Sendable {
    package var victims: [Choice] = []
    /// Some victims were used within the minimum age, or evicting all candidates is not enough.
    package var isAlarming = false

    package init() {}
  }

  private let limit: SizeLimit
  private let rules: CacheRules
  private var idlest: IdlestEntries
  private let usage: DiskUsage
  private var oversized: [Choice] = []
  private var stuckBytes: Int64
  package private(set) var liveBytes: Int64
  /// See `DiskUsage.extraBytes`.
  package private(set) var extraBytes: Int64 = 0

  /// `expectedBytes` is the approximate size of the cache. The exact size is known when all entries have been added.
  package init(expectedBytes: Int64, marks: SizeMarks, rules: CacheRules, usage: DiskUsage = DiskUsage()) {
    limit = marks.limit
    self.rules = rules
    self.usage = usage
    liveBytes = usage.keptBytes(under: rules.policy.ownSize)
    stuckBytes = liveBytes
    idlest = IdlestEntries(neededBytes: expectedBytes &- marks.lowBytes)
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
    if limit.isOversized(bytes: bytes, idleMilliseconds: choice.idleMilliseconds) {
      oversized.append(choice)
    } else {
      idlest.add(choice)
    }
  }

  /// The entries to evict if the cache holds `bytes`.
  package mutating func plan(bytes: Int64) -> Plan {
    let choices = idlest.take()
    var store = SpacePlan.Store()
    store.sizeLimit = limit
    store.remainingBytes = oversized.reduce(bytes) { $0 &- $1.sizeBytes }
    store.undeletableBytes = stuckBytes
    for (place, choice) in choices.enumerated() { store.candidates.add(choice.rank(at: place), choice.gain) }
    let decision = SpacePlan(for: [store], now: 0).decisions[0]
    var plan = Plan()
    plan.victims = oversized + choices.enumerated().filter { decision.takes($1.rank(at: $0)) }.map(\.element)
    plan.isAlarming = decision.isAboveHardMark
    return plan
  }
}
