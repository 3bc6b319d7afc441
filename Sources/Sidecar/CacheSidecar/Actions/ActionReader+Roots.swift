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

  /// What these actions name, also through their trees and carriers. It leaves out those that are unread.
  func storedReferences(of keys: [Bytes], in cache: SidecarCache) async throws(SidecarStoreError) -> [ActionPart] {
    func mayBePart(_ key: Bytes) -> Bool { ReferenceRole(key) == .blob(.bazel) || CarriedReferences.isCarrier(key) }
    var refs: [Bytes: [Bytes]] = [:]
    var seen = Set(keys)
    var open = keys
    while !open.isEmpty {
      let page = Array(open.suffix(JanitorRequest.maxKeys))
      open.removeLast(page.count)
      for one in try await liveEntries(page, in: cache) where !one.record.refs.isEmpty && one.unreadRevision == 0 {
        refs[one.stored.entry.key] = one.record.refs
        open += one.record.refs.filter { mayBePart($0) && seen.insert($0).inserted }
      }
    }
    return keys.compactMap { key in
      guard var unvisited = refs[key] else { return nil }
      var named: Set<Bytes> = []
      while let next = unvisited.popLast() {
        if next != key, named.insert(next).inserted, mayBePart(next) { unvisited += refs[next] ?? [] }
      }
      return ActionPart(key: key, refs: Array(named))
    }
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
    if used.isEmpty {
      // A registration would count as a use of a tree that a scan has merely found.
      let known = Set(try await liveEntries(parts.map(\.key), in: cache).map(\.stored.entry.key))
      for part in parts where known.contains(part.key) { refsByAction[part.key] = part.refs }
      parts.removeAll { known.contains($0.key) }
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
