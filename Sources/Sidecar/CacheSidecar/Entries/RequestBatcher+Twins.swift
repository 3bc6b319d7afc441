import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// A use of `x` or `./x` renews both entries. If they are one blob, the end of either would delete it.
extension RequestBatcher {
  /// How often the store is asked whether another sidecar has added the first key with `./` to a cache that is in use.
  private static let dotSearchMilliseconds: Int64 = 1_000

  /// The requests for the twins that exist. A cache without dotted keys costs no look-up.
  func twins(of batch: [EntryWork]) async throws(SidecarStoreError) -> [EntryWork] {
    for place in batch.indices where batch[place].key.hasPrefix(KeyEncoding.currentFolder) {
      batch[place].cache.hasDottedKeys.store(true, ordering: .relaxed)
    }
    try await searchForDottedKeys(inCachesOf: batch)
    let places = batch.indices.filter { place in
      batch[place].cache.hasDottedKeys.load(ordering: .relaxed) && batch[place].request.forTwin != nil
    }
    if places.isEmpty { return [] }
    var named = Set(places.map { batch[$0].entry })
    let twins = places.compactMap { twin(of: batch[$0]) }.filter { named.insert($0.entry).inserted }
    if twins.isEmpty { return [] }
    let records = try await context.store.get(twins.map { context.layout.record($0.entry) })
    return zip(twins, records).filter { $1 != nil }.map(\.0)
  }

  private func searchForDottedKeys(inCachesOf batch: [EntryWork]) async throws(SidecarStoreError) {
    let now = context.clock.monotonicMilliseconds()
    for place in batch.indices {
      let cache = batch[place].cache
      let isDue = now >= cache.nextDotSearchMilliseconds.load(ordering: .relaxed)
      guard isDue, !cache.hasDottedKeys.load(ordering: .relaxed) else { continue }
      var query = RangeQuery(.prefix(context.layout.records(of: cache.name) + KeyEncoding.currentFolder), limit: 1)
      query.keysOnly = true
      if try await !context.store.range(query).records.isEmpty { cache.hasDottedKeys.store(true, ordering: .relaxed) }
      cache.nextDotSearchMilliseconds.store(now + Self.dotSearchMilliseconds, ordering: .relaxed)
    }
  }

  private func twin(of work: EntryWork) -> EntryWork? {
    guard let key = KeyEncoding.twin(of: work.key), let request = work.request.forTwin else { return nil }
    return EntryWork(
      cache: work.cache, key: key, mark: KeyMark(key), request: request, policyNumber: work.cache.policyNumber,
      hook: work.hook, completion: { [metrics = context.metrics] in metrics.countTouch($0) }, wave: work.wave)
  }
}
