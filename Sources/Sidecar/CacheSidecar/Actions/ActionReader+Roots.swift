import DeliveryCore
import Keyspace
import Primitives
import References
import SidecarCore

/// Stores what the janitor of a folder has read in the actions there.
extension ActionReader {
  /// A hit may change an entry between the read of its record and the commit.
  private static let maxRounds = 16

  /// The live entries among these whose references are not known.
  func unread(among keys: [Bytes], in cache: SidecarCache) async throws(SidecarStoreError) -> [Bytes] {
    let unread = try await liveEntries(keys, in: cache).filter { $0.record.refs.isEmpty || $0.unreadRevision != 0 }
    return unread.map(\.stored.entry.key)
  }

  /// `spared` are the keys that a pin protects.
  func take(_ news: [ReferenceNews], sparing spared: Set<Bytes>, in cache: SidecarCache) async throws(SidecarStoreError)
  {
    var parts: [ActionPart] = []
    var refsByAction: [Bytes: [Bytes]] = [:]
    var used: [Bytes: [Bytes]] = [:]
    for one in news {
      switch one {
      case .part(let part): parts.append(part)
      case .action(let key, let refs, let isUse):
        refsByAction[key] = refs
        if isUse { used[key] = refs }
        context.metrics.countAction(cache.name, "read")
      case .plain(let key):
        refsByAction[key] = [key]
        context.metrics.countAction(cache.name, "not-an-action")
      case .useless(let key, let reason):
        guard !spared.contains(key) else { continue }
        try await evict(key, in: cache, reason)
        context.metrics.countAction(cache.name, "evicted")
      }
    }
    guard await register(parts, in: cache) else { throw .refused("the store has not taken the trees of an action") }
    for _ in 0..<Self.maxRounds {
      let changes = try await changes(storing: refsByAction, in: cache)
      guard try await commit(changes, used, of: cache) else { return }
    }
    throw .unavailable("too many changes of the same entries at the same time")
  }

  private func changes(storing refsByAction: [Bytes: [Bytes]], in cache: SidecarCache) async throws(SidecarStoreError)
    -> [EntryChange]
  {
    let planner = try await context.planner(of: cache)
    return try await liveEntries(refsByAction.keys.sorted(), in: cache).compactMap { stored, record, unreadRevision in
      let refs = refsByAction[stored.entry.key] ?? []
      var change = planner.planReferences(refs, stored, record, unreadRevision: unreadRevision)
      if unreadRevision != 0 {
        change.operations += planner.planRead(stored, unreadRevision: unreadRevision).operations
      }
      return change.operations.isEmpty ? nil : change
    }
  }

  /// `unreadRevision` is 0 unless the setting `refs` has listed the entry as unread.
  private func liveEntries(_ keys: [Bytes], in cache: SidecarCache) async throws(SidecarStoreError)
    -> [(stored: StoredEntry, record: EntryRecord, unreadRevision: Int64)]
  {
    if keys.isEmpty { return [] }
    let names = keys.map(cache.entry)
    let isListed = cache.policy.refs.readsFiles
    let marks = isListed ? try await context.store.get(names.map(context.layout.unreadAction)) : []
    return try await context.store.readable(names).enumerated().compactMap { place, stored in
      guard let record = stored.record, record.state == .live else { return nil }
      return (stored, record, isListed ? marks[place]?.modRevision ?? 0 : 0)
    }
  }
}
