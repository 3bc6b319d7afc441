import Primitives
import SpaceRule

/// Asks `SpacePlan` which entries of the caches on one disk are evicted for their floors. It keeps only the least
/// recently used of each cache in memory.
package struct FreeSpaceSelection: Sendable {
  package struct Victim: Hashable, Sendable {
    package var cache: String
    package var key: Bytes
    package var sizeBytes: Int64
    package var idleMilliseconds: Int64
  }

  package struct Plan: Hashable, Sendable {
    package var victims: [Victim] = []
    /// By cache: the build cache that was last used up to this time goes too.
    package var prunedUntil: [String: Int64] = [:]
    /// Even all candidates together do not free enough. Those that were used in the last minutes are then not victims.
    package var isTooLittle = false
  }

  private struct Candidates {
    let rules: CacheRules
    let neededBytes: Int64
    var idlest: IdlestEntries
    /// For the entries that are older in the order than by their leases.
    var idleByLease: [Bytes: Int64] = [:]
    var buildCache: [EngineHints.Record] = []
  }

  private let mostUnsized: Int
  private let resource: DiskResource
  private let nowMilliseconds: Int64
  private var caches: [String: Candidates] = [:]

  /// `shortage` has the bytes that each cache is short of, `rules` the rules of these caches. `now` is on the
  /// clock of `EngineHints`.
  package init(_ shortage: DiskShortage, rules: [String: CacheRules], now: Int64 = 0) {
    nowMilliseconds = now
    mostUnsized = shortage.mostUnsized
    resource = shortage.resource
    for (cache, needed) in shortage.neededBytes {
      guard let rules = rules[cache] else { continue }
      let idlest = IdlestEntries(neededBytes: needed, mostUnsized: shortage.mostUnsized)
      caches[cache] = Candidates(rules: rules, neededBytes: needed, idlest: idlest)
    }
  }

  package mutating func add(_ entry: AgedEntry, of cache: String, usage: DiskUsage = DiskUsage()) {
    guard let candidates = caches[cache], !candidates.rules.isPinned(entry.key), !usage.isStuck(entry.key) else {
      return
    }
    let bytes = resource == .inodes ? 1 : usage.bytes(of: entry.key, sizeBytes: entry.record.sizeBytes)
    // In a folder, a size of 0 is not an unknown one.
    if bytes == 0, usage.isOfFolder { return }
    var choice = SizeSelection.Choice(entry, sizeBytes: bytes)
    let idle = usage.engine.idleMilliseconds(of: entry.key, byLease: choice.idleMilliseconds, at: nowMilliseconds)
    if idle != choice.idleMilliseconds {
      caches[cache]?.idleByLease[entry.key] = exchange(&choice.idleMilliseconds, with: idle)
    }
    caches[cache]?.idlest.add(choice)
  }

  package mutating func add(_ buildCache: EngineHints.BuildCache, of cache: String) {
    if case .listed(let records) = buildCache { caches[cache]?.buildCache = records }
  }

  package mutating func plan() -> Plan {
    let names = caches.keys.sorted()
    var choices: [(store: Int, choice: SizeSelection.Choice)] = []
    for (store, name) in names.enumerated() { choices += (caches[name]?.idlest.take() ?? []).map { (store, $0) } }
    choices.sort {
      ($1.choice.idleMilliseconds, $0.store, $0.choice.key) < ($0.choice.idleMilliseconds, $1.store, $1.choice.key)
    }
    var stores = names.compactMap { caches[$0].map(store(for:)) }
    for (place, one) in choices.enumerated() {
      stores[one.store].candidates.add(one.choice.rank(at: place), one.choice.gain)
    }
    let spacePlan = SpacePlan(for: stores, now: 0, maxUnsized: Int32(clamping: mostUnsized))
    var plan = Plan()
    plan.isTooLittle = !spacePlan.unreachable.isEmpty
    for (place, one) in choices.enumerated() where spacePlan.decisions[one.store].takes(one.choice.rank(at: place)) {
      let cache = names[one.store]
      let idle = caches[cache]?.idleByLease[one.choice.key] ?? one.choice.idleMilliseconds
      plan.victims.append(
        Victim(cache: cache, key: one.choice.key, sizeBytes: one.choice.sizeBytes, idleMilliseconds: idle))
    }
    for (cache, decision) in zip(names, spacePlan.decisions) {
      let taken = caches[cache]?.buildCache.filter { decision.takes(rank(of: $0)) }
      plan.prunedUntil[cache] = taken?.map(\.usedAtMilliseconds).max()
    }
    return plan
  }

  /// If inodes are short, each entry counts as one byte.
  private func store(for candidates: Candidates) -> SpacePlan.Store {
    var store = SpacePlan.Store()
    store.missing.diskBytes = candidates.neededBytes
    store.minAgeMilliseconds = resource.floor(of: candidates.rules.policy)?.minAgeMilliseconds ?? 0
    for record in candidates.buildCache {
      store.candidates.add(rank(of: record), UseOrder.Gain(diskBytes: resource == .inodes ? 1 : record.bytes))
    }
    return store
  }

  private func rank(of record: EngineHints.Record) -> UseOrder.Rank {
    UseOrder.Rank(usedMilliseconds: record.usedAtMilliseconds - nowMilliseconds, name: 0)
  }
}

/// What a disk can run out of.
package enum DiskResource: Hashable, Sendable, CaseIterable {
  case bytes
  case inodes

  package func floor(of policy: CachePolicy) -> FreeSpaceFloor? {
    self == .bytes ? policy.freeSpace : policy.freeInodes
  }
}

/// Caches on one disk that has less free space than their floors require.
package struct DiskShortage: Hashable, Sendable {
  /// `JanitorReport.Disk.id`
  package var disk: String
  package var resource = DiskResource.bytes
  /// Bytes to free, by cache. If inodes are short, it is the number of entries.
  package var neededBytes: [String: Int64]
  /// How many entries without a size may be evicted before the disk is measured again.
  package var mostUnsized: Int

  package init(disk: String, neededBytes: [String: Int64], mostUnsized: Int) {
    self.disk = disk
    self.neededBytes = neededBytes
    self.mostUnsized = mostUnsized
  }
}
