import Keyspace
import Primitives
import SidecarCore

extension SidecarContext {
  /// Calls `body` with each LIVE entry of a cache, as it is when its page is read, and `evicting` with each other one. Skips
  /// records that cannot be decoded, which the scan reports, and those that belong to another share.
  /// - Parameter isPatient: wait for a store that does not answer for a while.
  package func walk(
    _ cache: SidecarCache, _ aging: Aging, at now: Int64? = nil, isPatient: Bool = false,
    evicting: (Bytes, EntryRecord) -> Void = { _, _ in },
    _ body: (AgedEntry) -> Void
  ) async throws(SidecarStoreError) {
    let begun = now ?? clock.monotonicMilliseconds()
    var pages = StorePages(.prefix(layout.records(of: cache.name)), of: store)
    func step() async throws(SidecarStoreError) -> Bool {
      var rest = pages
      guard let records = try await rest.next() else { return false }
      try await visit(records, of: cache, aging, at: begun, evicting: evicting, body)
      pages = rest
      return true
    }
    while try await isPatient ? clock.repeating(step) : step() {}
  }

  /// One page of `walk`. If it fails, it has called neither closure.
  func visit(
    _ records: [KeyRecord], of cache: SidecarCache, _ aging: Aging, at now: Int64,
    evicting: (Bytes, EntryRecord) -> Void, _ body: (AgedEntry) -> Void
  ) async throws(SidecarStoreError) {
    let share = cache.share
    var (live, others): ([(EntryName, EntryRecord)], [(Bytes, EntryRecord)]) = ([], [])
    var leases: [MarkerLease] = []
    live.reserveCapacity(records.count)
    leases.reserveCapacity(records.count)
    for stored in records {
      guard let entry = layout.entry(of: stored.key), let (record, marker) = try? EntryRecord.decode(stored.value)
      else {
        foreignValues.note(stored)
        continue
      }
      guard share?.owns(entry.key) != false else { continue }
      guard record.state == .live else {
        others.append((entry.key, record))
        continue
      }
      live.append((entry, record))
      leases.append(MarkerLease(marker: stored.lease == 0 ? nil : marker, lease: stored.lease))
    }
    try await addMarkers(to: &leases, of: { live[$0].0 })
    let times = try await store.timeLeft(leases)
    for (key, record) in others { evicting(key, record) }
    for (index, (entry, var record)) in live.enumerated() {
      aging.date(&record, entry.key, leases[index].marker, deadline: times[index]?.deadlineMilliseconds)
      let lease = times[index].map { max(0, $0.deadlineMilliseconds - aging.now.storeMilliseconds) } ?? 0
      body(
        AgedEntry(
          key: entry.key, record: record,
          remainingMilliseconds: aging.remainingMilliseconds(of: record, entry.key, lease: lease),
          idleMilliseconds: cache.idleMilliseconds(of: record, entry.key, aging, at: now),
          isHeld: leases[index].marker?.isHold ?? false))
    }
  }

  /// Reads the markers of entries whose records have no lease. The entries are in the order of their keys, so the markers are
  /// one range, which costs etcd half as much as single keys.
  private func addMarkers(to leases: inout [MarkerLease], of name: (Int) -> EntryName) async throws(SidecarStoreError) {
    let places = leases.indices.filter { leases[$0].lease == 0 }
    guard let first = places.first, let last = places.last else { return }
    var markers: [Bytes: KeyRecord] = [:]
    let range = KeyRange.halfOpen(start: layout.marker(name(first)), end: layout.marker(name(last)).successor)
    var pages = StorePages(range, of: store, limit: places.count)
    while let page = try await pages.next() { for stored in page { markers[stored.key] = stored } }
    for place in places {
      guard let stored = markers[layout.marker(name(place))] else { continue }
      leases[place] = MarkerLease(marker: try? EntryMarker(decoding: stored.value), lease: stored.lease)
    }
  }
}
