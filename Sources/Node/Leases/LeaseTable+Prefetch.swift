import Primitives

/// Searches for many leases. In a large table each search waits twice for memory; these waits can overlap.
extension LeaseTable {
  /// What so many leases need fits into the processor's nearest cache.
  private static let prefetchedLeases = 64
  /// A smaller table is in the processor's caches anyway.
  private static let leastCountForPrefetch = 16_384

  /// Loads leases into the processor's cache before a loop needs them. Changes nothing. The loop calls it when it reaches
  /// the end of those that are loaded.
  /// - Parameter places: the loop's remaining places.
  /// - Parameter id: the lease that the loop will search at a place; 0 for none.
  /// - Returns: the first place that is left for the next call.
  package func prefetch(_ places: Range<Int>, id: (_ place: Int) -> LeaseID) -> Int {
    guard places.count > 1, count >= Self.leastCountForPrefetch else { return places.upperBound }
    let part = places.prefix(Self.prefetchedLeases)
    withUnsafeTemporaryAllocation(of: LeaseID.self, capacity: Self.prefetchedLeases) { ids in
      for place in part { ids.initializeElement(at: place - part.lowerBound, to: id(place)) }
      for id in ids[..<part.count] where id != 0 { index.prefetch(id) }
      for id in ids[..<part.count] where id != 0 {
        if let slot = index.likelySlot(of: id) { records.prefetch(at: slot) }
      }
    }
    return part.upperBound
  }

  /// Like `slot(of:)` for many leases; -1 for unknown ones. `slots` is overwritten.
  package func slots(of ids: [LeaseID], into slots: inout [Int]) {
    slots.removeAll(keepingCapacity: true)
    slots.reserveCapacity(ids.count)
    var prefetched = 0
    for place in ids.indices {
      if place == prefetched { prefetched = prefetch(place..<ids.count) { ids[$0] } }
      slots.append(slot(of: ids[place]) ?? -1)
    }
  }
}
