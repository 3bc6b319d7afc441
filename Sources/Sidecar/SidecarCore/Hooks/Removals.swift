import Primitives

/// Decides which of a janitor's requests count if some of them report that a blob is gone. The requests are in the order
/// of the events, but the store carries them out at the same time.
package enum Removals {
  /// Whether each request still counts. A removal replaces the earlier requests of its entry, and a later request replaces
  /// the removal, because the blob is there again.
  package static func lasting(among requests: [(key: Bytes, request: EntryRequest)]) -> [Bool] {
    var lastRemovals: [Bytes: Int] = [:]
    for place in requests.indices where requests[place].request == .evict { lastRemovals[requests[place].key] = place }
    var counts = [Bool](repeating: true, count: requests.count)
    for place in requests.indices {
      guard let removal = lastRemovals[requests[place].key], removal != place else { continue }
      counts[min(place, removal)] = false
    }
    return counts
  }
}
