import Primitives
import SpaceRule

/// Passes the entries of the store to `SpacePlan`, for the size limit of one cache or for the caches on one disk. It keeps
/// only the least recently used of each cache in memory.
package struct SpaceSelection: Sendable {
  package struct Victim: Hashable, Sendable {
    package let cache: String
    package let key: Bytes
    package let sizeBytes: Int64
    package let remainingMilliseconds: Int64
    package let idleMilliseconds: Int64
  }

  package struct Plan: Sendable {
    package var victims: [Victim] = []
    package var kept: [String: SpacePlan.Kept] = [:]
    /// Even all candidates together do not free enough.
    package var isTooLittle = false
    /// Some victims of the size limit were used within the minimum age, or evicting all candidates is not enough.
    package var isAlarming = false
  }

  private struct Cache {
    let name: String
    let rules: CacheRules
    let usage: DiskUsage
    var store: SpacePlan.Store
    var idlest: IdlestEntries
    var oversized: [IdlestEntries.Choice] = []
  }

  /// What the entries count towards the size limit, with the files that are kept among them.
  package private(set) var liveBytes: Int64 = 0
  /// See `DiskUsage.extraBytes`.
  package private(set) var extraBytes: Int64 = 0
  /// Nil for a size limit.
  private let shortage: DiskShortage?
  /// The size limit by which the entries are counted. See `DiskUsage.lengthLimitBytes`.
  private var marks: SizeMarks?
  private var hasPins = false
  private var caches: [Cache] = []

  /// For a size limit. `expectedBytes` is the approximate size of the cache.
  package init(
    expectedBytes: Int64, marks: SizeMarks, rules: CacheRules, usage: DiskUsage = DiskUsage()
  ) {
    shortage = nil
    self.marks = rules.policy.ownSize
    hasPins = rules.hasPins
    liveBytes = usage.keptBytes(under: self.marks)
    var store = SpacePlan.Store()
    store.sizeLimit = marks.limit
    store.nonEntryBytes = liveBytes
    let idlest = IdlestEntries(neededBytes: expectedBytes &- marks.lowBytes)
    caches = [Cache(name: rules.policy.name, rules: rules, usage: usage, store: store, idlest: idlest)]
  }

  /// For a disk. If inodes are short, each entry frees one byte.
  package init(_ shortage: DiskShortage, rules: [String: CacheRules], usages: [String: DiskUsage] = [:]) {
    self.shortage = shortage
    for (name, needed) in shortage.neededBytes.sorted(by: { $0.key < $1.key }) {
      guard let rules = rules[name] else { continue }
      if rules.hasPins { hasPins = true }
      var store = SpacePlan.Store()
      store.missing.diskBytes = needed
      store.missingOfHardMark.diskBytes = shortage.hardMarkBytes[name] ?? 0
      store.slack.diskBytes = shortage.slackBytes[name] ?? 0
      store.minAgeMilliseconds = shortage.resource.floor(of: rules.policy)?.minAgeMilliseconds ?? 0
      let idlest = IdlestEntries(neededBytes: needed, mostUnsized: shortage.mostUnsized)
      caches.append(Cache(name: name, rules: rules, usage: usages[name] ?? DiskUsage(), store: store, idlest: idlest))
    }
  }

  /// A size limit has only one cache, which needs no name.
  package mutating func add(_ entry: AgedEntry, of name: String? = nil) {
    guard let place = name == nil ? 0 : caches.firstIndex(where: { $0.name == name }) else { return }
    let bytes = caches[place].usage.bytes(of: entry.key, sizeBytes: entry.record.sizeBytes, under: marks)
    liveBytes &+= bytes
    extraBytes &+= bytes &- entry.record.sizeBytes
    let choice = IdlestEntries.Choice(entry, sizeBytes: shortage?.resource == .inodes ? 1 : bytes)
    // In a folder, a size of 0 is not an unknown one.
    let isUnsized = choice.sizeBytes == 0 && shortage != nil && !caches[place].usage.isOfFolder
    let isHeld = caches[place].usage.isHeld(entry.key, idleMilliseconds: choice.idleMilliseconds)
    let candidate = SpaceCandidate(
      choice.rank(at: 0), UseOrder.Gain(folderBytes: bytes, diskBytes: choice.sizeBytes, unsized: isUnsized ? 1 : 0),
      isPinned: hasPins && caches[place].rules.isPinned(entry.key),
      isUndeletable: isHeld || caches[place].usage.isStuck(entry.key))
    switch caches[place].store.count(candidate, now: 0) {
    case .stays: break
    case .oversized: caches[place].oversized.append(choice)
    case .ranked: caches[place].idlest.add(choice)
    }
  }

  package mutating func plan() -> Plan {
    var choices: [(place: Int, choice: IdlestEntries.Choice)] = []
    for place in caches.indices { choices += caches[place].idlest.take().map { (place, $0) } }
    choices.sort {
      ($1.choice.idleMilliseconds, $0.place, $0.choice.key) < ($0.choice.idleMilliseconds, $1.place, $1.choice.key)
    }
    var stores = caches.map(\.store)
    for (number, one) in choices.enumerated() {
      stores[one.place].candidates.add(one.choice.rank(at: number), one.choice.gain)
    }
    let spacePlan = SpacePlan(for: stores, now: 0, maxUnsized: Int32(clamping: shortage?.mostUnsized ?? .max))
    var plan = Plan()
    plan.isTooLittle = !spacePlan.unreachable.isEmpty
    for (cache, decision) in zip(caches, spacePlan.decisions) {
      plan.victims += cache.oversized.map { Self.victim($0, of: cache.name) }
      plan.kept[cache.name] = decision.kept
      if decision.isAboveHardMark { plan.isAlarming = true }
    }
    for (number, one) in choices.enumerated() where spacePlan.decisions[one.place].takes(one.choice.rank(at: number)) {
      plan.victims.append(Self.victim(one.choice, of: caches[one.place].name))
    }
    return plan
  }

  private static func victim(_ choice: IdlestEntries.Choice, of cache: String) -> Victim {
    Victim(
      cache: cache, key: choice.key, sizeBytes: choice.sizeBytes, remainingMilliseconds: choice.remainingMilliseconds,
      idleMilliseconds: choice.idleMilliseconds)
  }
}
