import Keyspace
import Primitives
import SidecarCore

extension SidecarContext {
  /// Calls `body` with each LIVE entry of a cache, as it is when its page is read, and `evicting` with each other one. Skips
  /// records that cannot be decoded, which the scan reports, and those that belong to another share.
  func walk(
    _ cache: SidecarCache, _ aging: Aging, evicting: (Bytes, EntryRecord) -> Void = { _, _ in },
    _ body: (AgedEntry) -> Void
  ) async throws(SidecarStoreError) {
    let (share, begun) = (cache.share, clock.monotonicMilliseconds())
    var range: KeyRange? = .prefix(layout.records(of: cache.name))
    var size = WalkPage(most: store.maxWalkPage)
    while let next = range {
      let page = try await store.range(RangeQuery(next, limit: size.limit))
      size.note(page.records)
      var live: [(EntryName, EntryRecord)] = []
      var leases: [MarkerLease] = []
      for stored in page.records {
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
      range = page.more ? page.records.last.flatMap { next.after($0.key) } : nil
    }
  }

  /// Reads the markers of entries whose records have no lease. `names` are in the order of their keys, so the markers are
  /// one range, which costs etcd half as much as single keys.
  private func addMarkers(to leases: inout [MarkerLease], of names: [EntryName]) async throws(SidecarStoreError) {
    let places = leases.indices.filter { leases[$0].lease == 0 }
    guard let first = places.first, let last = places.last else { return }
    var markers: [Bytes: KeyRecord] = [:]
    var range: KeyRange? = .halfOpen(start: layout.marker(names[first]), end: layout.marker(names[last]).successor)
    while let next = range {
      let page = try await store.range(RangeQuery(next, limit: Int64(places.count)))
      for stored in page.records { markers[stored.key] = stored }
      range = page.more ? page.records.last.flatMap { next.after($0.key) } : nil
    }
    for place in places {
      guard let stored = markers[layout.marker(names[place])] else { continue }
      leases[place] = MarkerLease(marker: try? EntryMarker(decoding: stored.value), lease: stored.lease)
    }
  }
}
