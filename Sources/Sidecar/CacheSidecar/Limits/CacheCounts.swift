import DeliveryCore
import HostSupport
import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Knows the size of each cache whose limits this sidecar keeps, without a walk.
///
/// A sidecar that has the store to itself goes by its own changes. Beside other sidecars, it counts such a cache once, and
/// then follows its records by a watch.
final class CacheCounts: Sendable {
  private struct Followed {
    let task: Task<Void, Never>
    var book = TotalsBook()
    /// The watch has told all changes up to this revision.
    var revision: Int64 = 0
    /// That of the last eviction for a limit. A size from before it would ask for the same evictions again.
    var awaitedRevision: Int64 = 0
  }

  private let context: SidecarContext
  private let hearing: HearingKeeper
  private let logger: Logger
  private let followed = Mutex<[String: Followed]>([:])
  private let hasSeenOthers = Atomic(false)

  init(context: SidecarContext, hearing: HearingKeeper, logger: Logger) {
    self.context = context
    self.hearing = hearing
    self.logger = logger
  }

  /// It stays true when they have gone, because this sidecar's totals lack their changes.
  var hasOtherSidecars: Bool { hasSeenOthers.load(ordering: .relaxed) }

  /// Nil while the cache is being counted, or the watch has not caught up.
  func size(of cache: SidecarCache) -> DiskBook.CacheSize? {
    // Until the scan after a change of the share, the totals have the entries of other shares.
    guard context.caches.countedShares.withLock({ $0[cache.name] }) == cache.share else { return nil }
    func size(in book: TotalsBook) -> DiskBook.CacheSize? {
      book.isExact ? DiskBook.CacheSize(of: cache.name, in: book) : nil
    }
    guard let own = followed.withLock({ $0[cache.name] }) else {
      return context.caches.totals.withLock { size(in: $0) }
    }
    return own.revision >= own.awaitedRevision ? size(in: own.book) : nil
  }

  func noteEviction(in cache: SidecarCache, revision: Int64) {
    followed.withLock { $0[cache.name]?.awaitedRevision = revision }
  }

  /// The size stays unknown until it has all that other sidecars have changed so far.
  func countAgain(_ cache: SidecarCache) {
    followed.withLock { followed in
      guard let former = followed[cache.name] else { return }
      former.task.cancel()
      followed[cache.name] = Followed(task: Task { await self.keepFollowing(cache) })
    }
  }

  /// Takes the caches that have a limit now.
  func follow(_ names: Set<String>) {
    if !hasOtherSidecars, !context.clock.isAlone,
      context.caches.values.contains(where: { hearing.account(of: $0).hasCompany })
    {
      hasSeenOthers.store(true, ordering: .relaxed)
    }
    guard hasOtherSidecars else { return }
    followed.withLock { followed in
      for name in followed.keys where !names.contains(name) { followed.removeValue(forKey: name)?.task.cancel() }
      for name in names where followed[name] == nil {
        guard let cache = context.caches[name] else { continue }
        followed[name] = Followed(task: Task { await self.keepFollowing(cache) })
      }
    }
  }

  private func keepFollowing(_ cache: SidecarCache) async {
    await context.clock.retrying("a cache cannot be counted for its limit; trying again", logger) {
      defer { change(cache) { $0.book = TotalsBook() } }
      let revision = try await count(cache)
      let records = context.layout.records(of: cache.name)
      for try await batch in context.store.watch(prefix: records, from: revision + 1, telling: .changesWithPrevious) {
        try take(batch, of: cache)
      }
      throw SidecarStoreError.unavailable("the watch on the entries has ended")
    }
  }

  /// A cancelled task may still be at work beside its successor.
  private func change(_ cache: SidecarCache, _ body: (inout Followed) -> Void) {
    followed.withLock { all in
      guard !Task.isCancelled, var own = all.removeValue(forKey: cache.name) else { return }
      body(&own)
      all[cache.name] = own
    }
  }

  /// Returns the revision of the count.
  private func count(_ cache: SidecarCache) async throws(SidecarStoreError) -> Int64 {
    let revision = try await context.store.revision()
    var totals = CacheTotals()
    var pages = StorePages(.prefix(context.layout.records(of: cache.name)), of: context.store, revision: revision)
    while let page = try await pages.next() {
      for stored in page { if let record = Self.record(in: stored) { totals.add(record) } }
    }
    // The order may lack what was found since the last watch has ended.
    cache.limitNews.withLock { $0.stopCollecting() }
    change(cache) { own in
      own.book.beginCount()
      own.book.finishCount([cache.name: totals], at: revision)
      own.revision = revision
    }
    context.limitsAreDue.ring()
    return revision
  }

  private func take(_ batch: WatchBatch, of cache: SidecarCache) throws(SidecarStoreError) {
    var changes: [(before: EntryRecord?, after: EntryRecord?, revision: Int64)] = []
    let now = context.clock.monotonicMilliseconds()
    for event in batch.events {
      let isNew = event.kind == .put && event.record.createRevision == event.record.modRevision
      guard isNew || event.previous != nil else { throw .compaction }
      let before = event.previous.flatMap(Self.record)
      let after = event.kind == .put ? Self.record(in: event.record) : nil
      changes.append((before, after, event.record.modRevision))
      guard let after, let entry = context.layout.entry(of: event.record.key) else { continue }
      cache.limitNews.withLock { $0.note(entry.key, before: before, after: after, at: now) }
    }
    change(cache) { own in
      for one in changes {
        own.book.note(cache: cache.name, before: one.before, after: one.after, revision: one.revision)
      }
      own.revision = max(own.revision, changes.last?.revision ?? 0)
    }
  }

  /// Nil for a value that cannot be read, which the evictor's scan reports.
  private static func record(in stored: KeyRecord) -> EntryRecord? { try? EntryRecord(decoding: stored.value) }
}
