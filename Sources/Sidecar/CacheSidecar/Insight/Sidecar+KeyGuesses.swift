import InsightCore
import Primitives
import SidecarCore

extension Sidecar {
  /// A search in more keys would keep the caller waiting for too long.
  private static let maxSearchedKeys = 5_000_000

  /// The key of the entry, present or remembered, that the guess leads to.
  package func key(by first: KeyGuess, in cache: SidecarCache) async throws(SidecarStoreError) -> Bytes? {
    var guess = first
    if let key = try await firstWithRecord(among: guess.keys, in: cache) { return key }
    if guess.needsKeys {
      if let key = try await search(&guess, in: cache) { return key }
      if let key = try await firstWithRecord(among: guess.keys, in: cache) { return key }
    }
    return await insight.firstRemembered(among: guess.keys, in: cache)
  }

  private func firstWithRecord(among keys: [Bytes], in cache: SidecarCache) async throws(SidecarStoreError) -> Bytes? {
    let records = try await context.store.get(keys.map { context.layout.record(cache.entry($0)) })
    return zip(keys, records).first { $1 != nil }?.0
  }

  private func search(_ guess: inout KeyGuess, in cache: SidecarCache) async throws(SidecarStoreError) -> Bytes? {
    var pages = StorePages(
      .prefix(context.layout.records(of: cache.name)), of: context.store, limit: Int(context.store.limits.maxWalkPage),
      keysOnly: true)
    var count = 0
    while count < Self.maxSearchedKeys, let records = try await pages.next() {
      count += records.count
      let keys = records.compactMap { context.layout.entry(of: $0.key)?.key }
      if let key = keys.first(where: { guess.note($0) }) { return key }
    }
    return nil
  }
}
