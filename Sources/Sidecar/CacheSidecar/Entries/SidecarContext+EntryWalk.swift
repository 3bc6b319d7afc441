import Keyspace
import Primitives
import SidecarCore

extension SidecarContext {
  /// Calls `body` with each LIVE entry of a cache, as it is when its page is read, and `evicting` with each other one. Skips
  /// records that cannot be decoded, which the scan reports, and those that belong to another share.
  package func walk(
    _ cache: SidecarCache, _ aging: Aging, evicting: (Bytes, EntryRecord) -> Void = { _, _ in },
    _ body: (AgedEntry) -> Void
  ) async throws(SidecarStoreError) {
    let (share, begun) = (cache.share, clock.monotonicMilliseconds())
    var pages = StorePages(.prefix(layout.records(of: cache.name)), of: store)
    while let records = try await pages.next() {
      var live: [(EntryName, EntryRecord)] = []
      var leases: [MarkerLease] = []
      for stored in records {
        guard let entry = layout.entry(of: stored.key), let (record, marker) = try? EntryRecord.decode(stored.value),
          share?.owns(entry.key) != false
        else { continue }
        guard record.state == .live else {
          evicting(entry.key, record)
          continue
        }
        live.append((entry, record))
        leases.append(MarkerLease(marker: stored.lease == 0 ? nil : marker, lease: stored.lease))
      }
      try await addMarkers(to: &leases, of: live.map(\.0))
      let times = try await store.timeLeft(leases)
      for (index, (entry, var record)) in live.enumerated() {
        aging.date(&record, entry.key, leases[index].marker, deadline: times[index]?.deadlineMilliseconds)
        let lease = times[index].map { max(0, $0.deadlineMilliseconds - aging.now.storeMilliseconds) } ?? 0
        body(
          AgedEntry(
            key: entry.key, record: record,
            remainingMilliseconds: aging.remainingMilliseconds(of: record, entry.key, lease: lease),
            idleMilliseconds: cache.idleMilliseconds(of: record, entry.key, aging, at: begun),
            isHeld: leases[index].marker?.isHold ?? false))
      }
    }
  }

  /// Reads the markers of entries whose records have no lease. `names` are in the order of their keys, so the markers are
  /// one range, which costs etcd half as much as single keys.
  private func addMarkers(to leases: inout [MarkerLease], of names: [EntryName]) async throws(SidecarStoreError) {
    let places = leases.indices.filter { leases[$0].lease == 0 }
    guard let first = places.first, let last = places.last else { return }
    var markers: [Bytes: KeyRecord] = [:]
    let range = KeyRange.halfOpen(start: layout.marker(names[first]), end: layout.marker(names[last]).successor)
    var pages = StorePages(range, of: store, limit: places.count)
    while let page = try await pages.next() { for stored in page { markers[stored.key] = stored } }
    for place in places {
      guard let stored = markers[layout.marker(names[place])] else { continue }
      leases[place] = MarkerLease(marker: try? EntryMarker(decoding: stored.value), lease: stored.lease)
    }
  }
}
