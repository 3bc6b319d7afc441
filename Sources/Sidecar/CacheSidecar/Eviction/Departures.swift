import Keyspace
import Primitives
import SidecarCore

/// Ends entries that have left this node's share of a cache: see `EntryPlanner.planDeparture`.
struct Departures: Sendable {
  let context: SidecarContext
  let journal: JournalWriter

  /// Ends those of these records that do not belong here. Returns their number by cache.
  func end(_ records: [KeyRecord]) async throws(SidecarStoreError) -> [String: Int] {
    var leaving: [String: [EntryName]] = [:]
    for record in records {
      guard let entry = context.layout.entry(of: record.key), let share = context.caches[entry.cache]?.share,
        !share.owns(entry.key)
      else { continue }
      leaving[entry.cache, default: []].append(entry)
    }
    var counts: [String: Int] = [:]
    for (name, entries) in leaving {
      guard let cache = context.caches[name] else { continue }
      var open = entries
      // After the first round, cancelled evictions are live entries.
      for _ in 0..<2 where !open.isEmpty {
        let stored = try await context.store.readable(open)
        let (ended, cancelled) = try await round(stored, of: cache)
        counts[name, default: 0] += ended
        open = cancelled
      }
    }
    return counts.filter { $0.value > 0 }
  }

  /// An entry that changes at the same time stays until the next scan.
  private func round(
    _ entries: [StoredEntry], of cache: SidecarCache
  ) async throws(SidecarStoreError) -> (ended: Int, cancelled: [EntryName]) {
    let planner = try await context.planner(of: cache)
    var changes: [EntryChange] = []
    var revivals: [RevivalCandidate] = []
    for stored in entries {
      switch planner.planDeparture(stored, newLease: context.leaseNumbers.next()) {
      case .stays: break
      case .end(let change): changes.append(change)
      case .cancel(let candidate): revivals.append(candidate)
      }
    }
    _ = try await journal.revive(revivals)
    if changes.isEmpty { return (0, revivals.map(\.entry)) }
    var count = 0
    for (change, outcome) in zip(changes, try await context.store.commit(changes.map(Transition.init))) {
      guard let revision = outcome.revision else { continue }
      count += 1
      context.caches.noteDeparture(change, revision: revision)
    }
    return (count, revivals.map(\.entry))
  }
}
