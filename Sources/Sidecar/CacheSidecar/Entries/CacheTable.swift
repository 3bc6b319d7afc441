import DeliveryCore
import SidecarCore
import Synchronization

/// The caches by name. Caches are added while the sidecar runs, and a dropped one is only hidden, so a look-up needs no lock.
package final class CacheTable: Sendable, Sequence {
  /// The entries and bytes of all caches.
  let totals = Mutex(TotalsBook())
  /// The shares at the last count of `totals`, by cache.
  let countedShares = Mutex<[String: KeyShare]>([:])
  private let first: [String: SidecarCache]
  /// The caches that were added later.
  private let rest = AtomicLazyReference<CacheTable>()

  package init(_ caches: [String: SidecarCache]) { first = caches }

  /// Call it on one thread at a time, with names that are not in the table.
  package func add(_ caches: [String: SidecarCache]) {
    if let rest = rest.load() { rest.add(caches) } else { _ = rest.storeIfNil(CacheTable(caches)) }
  }

  package subscript(name: String) -> SidecarCache? { evenIfDropped(name).flatMap { $0.isDropped ? nil : $0 } }

  func evenIfDropped(_ name: String) -> SidecarCache? { first[name] ?? rest.load()?.evenIfDropped(name) }

  package var all: [String: SidecarCache] {
    let own: [String: SidecarCache] =
      first.values.contains { $0.isDropped } ? first.filter { !$0.value.isDropped } : first
    guard let rest = rest.load() else { return own }
    return own.merging(rest.all) { known, _ in known }
  }

  package var count: Int { all.count }
  package var keys: Dictionary<String, SidecarCache>.Keys { all.keys }
  package var values: Dictionary<String, SidecarCache>.Values { all.values }
  package func makeIterator() -> Dictionary<String, SidecarCache>.Iterator { all.makeIterator() }
  func mapValues<Value>(_ body: (SidecarCache) -> Value) -> [String: Value] { all.mapValues(body) }

  // MARK: Committed changes

  func note(_ change: EntryChange, revision: Int64) {
    if change.isUnread { self[change.entry.cache]?.unreadActions.ring() }
    note(change.entry, before: change.before, after: change.after, revision: revision)
  }

  func note(_ entry: EntryName, before: EntryRecord?, after: EntryRecord?, revision: Int64) {
    // A limit that sees the new size must see the entry too.
    if let after, let cache = self[entry.cache] {
      cache.limitNews.withLock {
        $0.note(entry.key, before: before, after: after, at: cache.clock.monotonicMilliseconds())
      }
    }
    totals.withLock { $0.note(cache: entry.cache, before: before, after: after, revision: revision) }
  }

  /// A live entry has ended without an eviction.
  func noteDeparture(_ change: EntryChange, revision: Int64) {
    note(change, revision: revision)
    guard let cache = self[change.entry.cache] else { return }
    cache.forget(change.entry.key, revision: revision, at: cache.clock.monotonicMilliseconds())
  }

  /// Counts the records of evictions that were removed.
  func noteRemoved(_ gone: [AcknowledgementRounds.Gone]) {
    totals.withLock { totals in
      for records in gone {
        var change = CacheTotals()
        change.evictingEntries = -records.count
        change.evictingBytes = 0 &- records.sizeBytes
        totals.note(cache: records.cache, change, revision: records.revision)
      }
    }
  }
}
