import DeliveryCore
import Primitives
import References
import SidecarCore

extension SidecarContext {
  /// Reads the live entries that refer to these, and those that refer to them in turn.
  /// - Parameter countsRegistrations: the order of a limit takes the registration of any entry but a carrier for a use.
  func referrerGraph(above keys: [Bytes], in cache: SidecarCache, _ aging: Aging, countsRegistrations: Bool = false)
    async throws(SidecarStoreError) -> ReferrerGraph
  {
    var graph = ReferrerGraph()
    var seen = Set(keys)
    var open = keys
    while !open.isEmpty {
      var listed: Set<Bytes> = []
      for (key, list) in zip(open, try await store.referrers(of: open.map(cache.entry))) {
        let prefixBytes = layout.referrers(of: cache.entry(key)).count
        listed.formUnion(list.keys.map { Bytes($0.array[prefixBytes...]) })
      }
      let unread = listed.filter { graph.lastUses[$0] == nil }.sorted()
      open = []
      for page in unread.parts(of: JanitorRequest.maxKeys) {
        for stored in try await store.readable(page.map(cache.entry), datedBy: aging) {
          guard let record = stored.record, record.state == .live else { continue }
          let key = stored.entry.key
          let idle = cache.idleMilliseconds(of: record, key, aging, at: clock.monotonicMilliseconds())
          let use = aging.now.wallMilliseconds - idle
          // The registration of a file of Bazel or Nix may be its adoption. Its janitor knows when it was written.
          let isOfFolder = ReferenceRole(key) != nil || CarriedReferences.isCarrier(key)
          let isLater = Standings.isRealUse(
            use, registeredAt: record.registeredAtMilliseconds, now: aging.now.wallMilliseconds)
          let isUse = countsRegistrations ? !CarriedReferences.isCarrier(key) : !isOfFolder || isLater
          graph.add(key, refs: record.refs, usedAt: isUse ? use : 0)
          if seen.insert(key).inserted { open.append(key) }
        }
      }
    }
    return graph
  }
}
