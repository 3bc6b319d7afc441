import DeliveryCore
import HostSupport
import Primitives
import SidecarCore

/// Answers the janitors that decide about space themselves.
extension Sidecar {
  /// An entry that more entries refer to is kept as if it were pinned.
  private static let maxReferrers = 4_096

  /// Whether the janitors of this cache that are connected here have to keep their limits themselves.
  package func leavesSpaceToJanitors(of cache: SidecarCache) -> Bool {
    guard cache.policy.leavesSpaceToRoots else { return false }
    return hub.leaderWatch.isLost || janitors.roots(of: cache).isShared
  }

  func standings(of keys: [Bytes], in cache: SidecarCache, withReferrers: Bool) async -> Standings {
    var stored: Standings?
    if !hub.leaderWatch.isLost {
      // A failure has no other remedy than the answer from memory.
      stored =
        await within(SidecarCache.standingsPatience) {
          try? await self.storedStandings(of: keys, in: cache, withReferrers)
        } ?? nil
    }
    return cache.completed(stored ?? Standings(.memory, keys: keys))
  }

  private func storedStandings(of keys: [Bytes], in cache: SidecarCache, _ withReferrers: Bool)
    async throws(SidecarStoreError) -> Standings
  {
    var standings = Standings(.store, keys: keys)
    standings.hasReferences = try await context.store.hasReferences(in: cache.name)
    standings.hearsAllUses = try await hearing.state(of: cache) != .deaf
    standings.knowsReferences = try await knowsNeeds(of: cache)
    guard !keys.isEmpty else { return standings }
    let aging = try await context.aging(of: cache)
    let entries = try await context.store.readable(keys.map(cache.entry), datedBy: aging)
    for (place, stored) in entries.enumerated() {
      guard let record = stored.record, record.state == .live else { continue }
      standings.entries[place].registeredAt = max(1, record.registeredAtMilliseconds)
      standings.entries[place].storedUse = aging.now.wallMilliseconds - aging.idleMilliseconds(of: record)
    }
    if withReferrers, standings.hasReferences { try await addReferrers(to: &standings.entries, in: cache, aging) }
    return standings
  }

  private func addReferrers(to entries: inout [Standings.Entry], in cache: SidecarCache, _ aging: Aging)
    async throws(SidecarStoreError)
  {
    let graph = try await context.referrerGraph(above: entries.map(\.key), in: cache, aging)
    let rules = cache.rules
    for place in entries.indices {
      let referrers = graph.referrers(of: entries[place].key)
      entries[place].isPinned = referrers.count > Self.maxReferrers || referrers.contains(where: rules.isPinned)
      entries[place].laterUse = referrers.compactMap { graph.lastUses[$0] }.max() ?? 0
      if !entries[place].isPinned { entries[place].referrers = referrers }
    }
  }
}

extension SidecarCache {
  /// A janitor whose disk fills gets an answer from memory after this time.
  package static let standingsPatience = Duration.seconds(3)

  /// Adds the pins and the hits that this sidecar has in memory.
  package func completed(_ standings: Standings) -> Standings {
    let rules = rules
    let clockShift = clock.wallMilliseconds() - clock.monotonicMilliseconds()
    var completed = standings
    for (place, entry) in standings.entries.enumerated() {
      if rules.isPinned(entry.key) { completed.entries[place].isPinned = true }
      let hit = ([entry.key] + entry.referrers).compactMap(lastHit).max()
      if let hit { completed.entries[place].laterUse = max(entry.laterUse, hit + clockShift) }
    }
    return completed
  }
}
