import DeliveryCore
import Primitives
import SidecarCore

/// The store's entries, and their expiry. The first machine is the member's.
final class SimulatedCluster {
  struct Entry {
    var bytes: Int64
    /// Hits within the window do not change it.
    var storedUse: Int64
    var refs: [Bytes] = []
  }

  /// By cache.
  var rules: [String: CacheRules] = [:]
  var entries: [String: [Bytes: Entry]] = [:]
  unowned let world: DiskWorld

  init(_ world: DiskWorld) { self.world = world }

  func noteUse(of key: Bytes, in cache: String, bytes: Int64, refs: [Bytes]?, at now: Int64) {
    var entry = entries[cache]?[key] ?? Entry(bytes: bytes, storedUse: now)
    if refs != nil || now - entry.storedUse > rules[cache]!.policy.windowMilliseconds { entry.storedUse = now }
    entry.bytes = bytes
    entry.refs = refs ?? entry.refs
    entries[cache, default: [:]][key] = entry
  }

  func referrers(of key: Bytes, in cache: String) -> [Bytes] {
    guard world.hasReferences else { return [] }
    var graph = ReferrerGraph()
    for (key, entry) in entries[cache] ?? [:] where !entry.refs.isEmpty {
      graph.add(key, refs: entry.refs, usedAt: entry.storedUse)
    }
    return graph.referrers(of: key)
  }

  func standings(of keys: [Bytes], in cache: String) -> Standings {
    var standings = Standings(.store, keys: keys)
    standings.hearsAllUses = true
    standings.hasReferences = world.hasReferences && cache == DiskWorld.cacheWithReferences
    for (place, key) in keys.enumerated() {
      let referrers = referrers(of: key, in: cache)
      standings.entries[place].isPinned = ([key] + referrers).contains(where: rules[cache]!.isPinned)
      standings.entries[place].referrers = referrers
      standings.entries[place].laterUse = referrers.compactMap { entries[cache]?[$0]?.storedUse }.max() ?? 0
      guard let entry = entries[cache]?[key] else { continue }
      standings.entries[place].registeredAt = 1
      standings.entries[place].storedUse = entry.storedUse
    }
    return standings
  }

  // MARK: Evictions

  private var connected: [SimulatedJanitor] { world.janitors.filter { !$0.machine.isCutOff } }

  func expire() {
    guard !world.machines.contains(where: \.isCutOff), !world.hasReferences else { return }
    for (cache, rules) in rules {
      let lifetime = rules.policy.ttlMilliseconds + rules.policy.windowMilliseconds
      for (key, entry) in entries[cache] ?? [:] where world.now - entry.storedUse > lifetime && !rules.isPinned(key) {
        evict(key, of: cache, cause: .time)
      }
    }
  }

  /// Every root that hears of it deletes its copy.
  private func evict(_ key: Bytes, of cache: String, cause: Deletion.Cause) {
    let janitors = connected.filter { $0.store.cache == cache }
    let isVetoed = janitors.contains { $0.store.blobs[key]?.isOpen == true || $0.store.lockedAt != nil }
    guard !isVetoed else { return }
    for janitor in janitors { janitor.delete(key, cause: cause) }
    entries[cache]?[key] = nil
  }
}
