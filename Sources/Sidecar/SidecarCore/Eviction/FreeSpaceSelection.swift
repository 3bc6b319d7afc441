import Primitives

/// Picks the entries to evict so that a disk keeps its floor: the least recently used of all caches on it that are short
/// of space, each until that cache's own floor is kept.
///
/// Evicting an entry without a size frees an unknown amount. Only a few of them are evicted at a time, and the disk is
/// measured before the next ones.
package struct FreeSpaceSelection: Sendable {
  package struct Victim: Hashable, Sendable {
    package var cache: String
    package var key: Bytes
    package var sizeBytes: Int64
    package var idleMilliseconds: Int64
  }

  package struct Plan: Hashable, Sendable {
    package var victims: [Victim] = []
    /// Some victims were used within the policy's minimum age.
    package var takesYoung = false
    /// Even all candidates together do not free enough. Those that were used in the last minutes are then not victims.
    package var isTooLittle = false
  }

  private struct Candidates {
    let rules: CacheRules
    let neededBytes: Int64
    var old: IdlestEntries
    var young: IdlestEntries
  }

  private let mostUnsized: Int
  private let resource: DiskResource
  private var caches: [String: Candidates] = [:]

  /// `shortage` has the bytes that each cache is short of, `rules` the rules of these caches.
  package init(_ shortage: DiskShortage, rules: [String: CacheRules]) {
    (mostUnsized, resource) = (shortage.mostUnsized, shortage.resource)
    for (cache, needed) in shortage.neededBytes {
      guard let rules = rules[cache] else { continue }
      let idlest = IdlestEntries(neededBytes: needed, mostUnsized: shortage.mostUnsized)
      caches[cache] = Candidates(rules: rules, neededBytes: needed, old: idlest, young: idlest)
    }
  }

  package mutating func add(_ entry: AgedEntry, of cache: String, usage: DiskUsage = DiskUsage()) {
    guard let candidates = caches[cache], !candidates.rules.isPinned(entry.key), !usage.isStuck(entry.key) else {
      return
    }
    let bytes = resource == .inodes ? 1 : usage.bytes(of: entry.key, sizeBytes: entry.record.sizeBytes)
    // In a folder, a size of 0 is not an unknown one.
    if bytes == 0, usage.isOfFolder { return }
    let choice = SizeSelection.Choice(entry, sizeBytes: bytes)
    let minAge = resource.floor(of: candidates.rules.policy)?.minAgeMilliseconds ?? 0
    if choice.idleMilliseconds >= minAge {
      caches[cache]?.old.add(choice)
    } else {
      caches[cache]?.young.add(choice)
    }
  }

  package mutating func plan() -> Plan {
    var plan = Plan()
    var freed: Int64 = 0
    var unsized = 0
    let old = inOrder(\.old)
    take(old, &plan, &freed, &unsized)
    let oldCount = plan.victims.count
    take(inOrder(\.young), &plan, &freed, &unsized)
    plan.takesYoung = plan.victims.count > oldCount
    plan.isTooLittle = unsized == 0 && caches.values.contains { $0.neededBytes > freed }
    if plan.isTooLittle { plan.victims.removeAll { $0.idleMilliseconds < FreeSpaceFloor.sparedMilliseconds } }
    return plan
  }

  private mutating func inOrder(
    _ kind: WritableKeyPath<Candidates, IdlestEntries>
  ) -> [(cache: String, choice: SizeSelection.Choice)] {
    var all: [(cache: String, choice: SizeSelection.Choice)] = []
    for cache in caches.keys.sorted() {
      all += (caches[cache]?[keyPath: kind].take() ?? []).map { (cache, $0) }
    }
    return all.sorted {
      ($1.choice.idleMilliseconds, $0.cache, $0.choice.key) < ($0.choice.idleMilliseconds, $1.cache, $1.choice.key)
    }
  }

  private func take(
    _ choices: [(cache: String, choice: SizeSelection.Choice)], _ plan: inout Plan, _ freed: inout Int64,
    _ unsized: inout Int
  ) {
    for (cache, choice) in choices where unsized < mostUnsized {
      guard let needed = caches[cache]?.neededBytes, needed > freed else { continue }
      plan.victims.append(
        Victim(cache: cache, key: choice.key, sizeBytes: choice.sizeBytes, idleMilliseconds: choice.idleMilliseconds))
      freed &+= choice.sizeBytes
      if choice.sizeBytes == 0 { unsized += 1 }
    }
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
