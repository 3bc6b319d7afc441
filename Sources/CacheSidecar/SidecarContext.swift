import Primitives
import SidecarCore
import Synchronization

/// The objects that all parts of the sidecar share.
final class SidecarContext: Sendable {
  let store: any SidecarStore
  let layout: StoreLayout
  let clock: SidecarClock
  let metrics: SidecarMetrics
  let totals = Mutex(TotalsBook())
  /// The reports on disks by the janitors that are connected to this sidecar.
  let disks = Mutex(DiskBook())
  let deletedByCache = DeletedByCache()
  /// Rung when an action of a cache waits to be read.
  let actionBells = BellTable()
  let ownReads: OwnReads
  let caches: CacheTable
  /// The journal's numbers that this process has written. The others are followed by `InsightKeeper`.
  let ownSequences = Mutex(SequenceSet())
  /// Set by `FormatKeeper`: see `EntryPlanner.storesUse`.
  let hasPresentFormat = Atomic(false)

  init(
    store: any SidecarStore, layout: StoreLayout, clock: SidecarClock, metrics: SidecarMetrics,
    caches: CacheTable
  ) {
    self.caches = caches
    self.store = store
    self.layout = layout
    self.clock = clock
    self.metrics = metrics
    ownReads = OwnReads(clock: clock)
  }

  var storesUse: Bool { hasPresentFormat.load(ordering: .relaxed) }

  func now() async throws(SidecarStoreError) -> StoreMoment {
    StoreMoment(store: try await store.leaseTime(), wall: clock.wallMilliseconds())
  }

  func planner(of cache: SidecarCache, at now: StoreMoment) -> EntryPlanner {
    EntryPlanner(layout: layout, policy: cache.policy, now: now, storesUse: storesUse)
  }

  func planner(of cache: SidecarCache) async throws(SidecarStoreError) -> EntryPlanner {
    planner(of: cache, at: try await now())
  }

  /// The rule with the gaps that were known a second ago. Evictions for age ask `HearingKeeper`.
  func aging(of cache: SidecarCache) async throws(SidecarStoreError) -> Aging { cache.aging(at: try await now()) }

  func note(_ change: EntryChange, revision: Int64) {
    if change.isUnread { actionBells[change.entry.cache].ring() }
    totals.withLock {
      $0.note(cache: change.entry.cache, before: change.before, after: change.after, revision: revision)
    }
  }

  /// Counts evictions that were committed at these revisions, with the journal's numbers from `first` on; nil means not
  /// committed.
  func noteEvicted(_ candidates: [EvictionCandidate], _ revisions: [Int64?], from first: UInt64) {
    reportEnds(candidates, revisions, from: first)
    totals.withLock { $0.noteEvicted(candidates, revisions) }
    metrics.countEvictions(candidates, revisions)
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
