import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Turns ended leases into evictions, and keeps the journal informed of what other sidecars append. Records that are on
/// a lease of their own wait on it (`DueEntries`). A watch finds ended markers promptly. A scan (at the start, after every
/// interruption of the watch, and hourly) finds those that the watch missed.
///
/// One sidecar under each prefix is elected as the evictor. The others only watch: they learn which entries have ended
/// and what was appended to the journal.
final class Evictor: Sendable {
  private let context: SidecarContext
  private let journal: JournalWriter
  private let caches: CacheTable
  private let evictionPipeline: EvictionPipeline
  private let planner: EvictionPlanner
  private let unclaimed: UnclaimedEvictions
  private let insight: InsightKeeper
  private let logger: Logger
  private let departures: Departures
  /// The shares of the caches at the last scan.
  private let scannedShares = Mutex<[String: KeyShare]>([:])
  /// The watch has reported all ended markers up to this revision. 0: entries may have ended unseen, so remembered
  /// leases are not valid.
  private let seenRevision = Mutex<Int64>(0)

  private static let scanMilliseconds: Int64 = 3_600_000
  private static let minScanMilliseconds: Int64 = 600_000
  private static let scanWaitMilliseconds: Int64 = 1_000
  private static let compactionLookMilliseconds: Int64 = 30_000

  init(
    context: SidecarContext, journal: JournalWriter, evictionPipeline: EvictionPipeline, unclaimed: UnclaimedEvictions,
    insight: InsightKeeper, caches: CacheTable, logger: Logger
  ) {
    self.context = context
    self.journal = journal
    self.evictionPipeline = evictionPipeline
    self.unclaimed = unclaimed
    self.insight = insight
    self.caches = caches
    planner = EvictionPlanner(layout: context.layout)
    departures = Departures(context: context, journal: journal)
    self.logger = logger
  }

  /// Must be called before the first hit: the watch reports all entries that end after this.
  func open() async throws(SidecarStoreError) {
    let revision = try await currentRevision()
    seenRevision.withLock { $0 = revision }
  }

  /// Runs until cancelled, which happens when this sidecar becomes the evictor or ceases to be it.
  func serve(isHolder: Bool) async {
    context.metrics.setEvictor(isHolder)
    defer {
      context.metrics.setEvictor(false)
      evictionPipeline.clear()
    }
    var delay = RetryDelay()
    let failures = FailureLog(logger)
    while !Task.isCancelled {
      do {
        try await watchAndScan(isHolder: isHolder)
      } catch is CancellationError {
        return
      } catch {
        if Task.isCancelled { return }
        failures.note("evictor: failed; starting again", metadata: ["error": "\(error)"])
        guard await delay.wait(after: error) else { return }
      }
    }
  }

  /// Runs until something fails.
  private func watchAndScan(isHolder: Bool) async throws {
    let found = try await context.store.range(RangeQuery(.single(context.layout.journalHead)))
    if let head = found.records.first { try await journal.catchUp(with: head) }
    let seen = startOfWatch(now: found.revision)
    let inbox = isHolder ? EndedInbox() : nil
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await self.watch(from: seen + 1, scannedFrom: found.revision, telling: inbox) }
      group.addTask { try await self.journal.follow(from: found.revision + 1) }
      if let inbox {
        group.addTask { try await inbox.serve { try await self.evictionPipeline.endedMarkers($0) } }
        group.addTask { try await self.evictionPipeline.emit() }
        if let overdue = context.store.overdue { group.addTask { try await overdue.run() } }
        if let due = context.store.due { group.addTask { try await self.evictionPipeline.takeAll(due) } }
        group.addTask { try await self.context.store.convertEntries(of: self.context.layout) }
      }
      repeat {
        try await scan(evicting: isHolder)
        // Wait for the first of two events: the watch fails, or the next scan is due.
        group.addTask { try await self.waitForNextScan(isHolder: isHolder) }
        try await group.next()
      } while !Task.isCancelled
    }
  }

  private var shares: [String: KeyShare] { caches.all.compactMapValues(\.share) }

  /// Waits an hour, or less if a policy requires it, a cache has another share, a queue has overflowed, or the counts of
  /// a cache are worn. If a compaction may have removed deletions that the watch has not read, it returns early, but not
  /// before ten minutes.
  private func waitForNextScan(isHolder: Bool) async throws {
    let begun = context.clock.monotonicMilliseconds()
    var seen = try await currentRevision()
    var looked = begun
    while true {
      try await context.clock.sleep(Self.scanWaitMilliseconds)
      let now = context.clock.monotonicMilliseconds()
      if now - begun >= scanInterval(isHolder: isHolder) || (isHolder && evictionPipeline.takeOverflow()) { return }
      // While many entries go, a count says little and would only delay them.
      if !evictionPipeline.isBehind, insight.wantsCount(after: now - begun) { return }
      if shares != scannedShares.withLock({ $0 }) { return }
      guard now - begun >= Self.minScanMilliseconds, now - looked >= Self.compactionLookMilliseconds else { continue }
      looked = now
      if try await context.store.mayHaveLostDeletes(since: seen) { return }
      seen = try await currentRevision()
    }
  }

  private func scanInterval(isHolder: Bool) -> Int64 {
    let unclaimed = isHolder ? caches.values.compactMap { $0.policy.unclaimedAfterMilliseconds }.min() : nil
    return min(Self.scanMilliseconds, unclaimed.map { $0 / 4 } ?? .max)
  }

  private func currentRevision() async throws(SidecarStoreError) -> Int64 {
    try await context.store.range(RangeQuery(.single(context.layout.journalHead))).revision
  }

  // MARK: Watch

  /// Returns the revision where the last watch ended, so that hits do not count for entries that have ended since. If
  /// that revision is compacted, the watch fails before its first event. The next one then begins at `revision`, and
  /// remembered leases are dropped.
  private func startOfWatch(now revision: Int64) -> Int64 {
    let seen = seenRevision.withLock { seen in
      defer { seen = seen == 0 ? revision : 0 }
      return seen
    }
    if seen > 0 { return seen }
    for cache in caches.values { cache.forgetAll() }
    return revision
  }

  /// The scan evicts entries that ended up to `scanRevision`. `inbox` is nil when another sidecar evicts.
  private func watch(from revision: Int64, scannedFrom scanRevision: Int64, telling inbox: EndedInbox?) async throws {
    for try await batch in context.store.watchLeases(of: context.layout, from: revision) {
      let ended = planner.endedLeases(in: batch.events, includesRecords: context.store.due != nil)
      var cache: SidecarCache?
      let now = context.clock.monotonicMilliseconds()
      for lease in ended {
        if cache?.name != lease.entry.cache { cache = caches[lease.entry.cache] }
        if let cache { forget(lease, in: cache, at: now) }
      }
      // Only an event proves that the start of the watch has not been compacted.
      if let last = batch.events.last { seenRevision.withLock { $0 = last.record.modRevision } }
      guard let inbox else { continue }
      let entries = ended.filter { $0.isOwed && $0.revision > scanRevision }.map { ended in
        EndedEntry(ended.entry, at: now - context.store.overdueMilliseconds(of: ended.lease))
      }
      try await inbox.add(entries)
    }
    throw SidecarStoreError.unavailable("the watch on markers has ended")
  }

  /// Forgets renewals that no longer hold, although the lease was not over.
  private func forget(_ lease: EvictionPlanner.EndedLease, in cache: SidecarCache, at now: Int64) {
    switch lease.cause {
    // If entries share leases, a deletion does not show its cause.
    case .expired where context.store.overdue == nil: return
    case .removed: cache.drop(lease.entry.key, revision: lease.revision, at: now)
    case .expired, .ended: cache.forget(lease.entry.key, revision: lease.revision, at: now)
    }
  }

  // MARK: Scan

  /// Evicts the entries that are due on leases of their own.
  func evictDue() async throws(SidecarStoreError) {
    if let due = context.store.due { while try await evictionPipeline.take(due) {} }
  }

  /// Reads all records at one revision, recounts the totals and deadlines, and evicts the entries that are due.
  func scan(evicting: Bool = true) async throws(SidecarStoreError) {
    context.totals.withLock { $0.beginCount() }
    insight.beginCount()
    do throws(SidecarStoreError) {
      let head = try await context.store.range(RangeQuery(.single(context.layout.journalHead)))
      insight.placeCount(at: head)
      let totals = try await walk(at: head.revision, evicting: evicting)
      context.totals.withLock { $0.finishCount(totals, at: head.revision) }
      insight.finishCount()
    } catch {
      context.totals.withLock { $0.abandonCount() }
      insight.abandonCount()
      throw error
    }
  }

  private func walk(at revision: Int64, evicting: Bool) async throws(SidecarStoreError) -> [String: CacheTotals] {
    var scan = OwedScan(
      layout: context.layout, cachesWithPending: evicting ? unclaimed.caches : [], collectsLive: true)
    var range: KeyRange? = .prefix(context.layout.allRecords)
    var size = WalkPage(most: context.store.maxWalkPage)
    var departed: [String: Int] = [:]
    let shares = shares
    scannedShares.withLock { $0 = shares }
    while let next = range {
      let page = try await context.store.range(RangeQuery(next, revision: revision, limit: size.limit))
      size.note(page.records)
      let markers = try await markers(for: page.records, scan, at: revision)
      scan.add(records: page.records, markerKeys: markers.map(\.key))
      insight.count(scan.takeLive(), markers, at: try await context.now())
      let owed = scan.takeOwed()
      if evicting {
        if !shares.isEmpty { departed.merge(try await departures.end(page.records), uniquingKeysWith: +) }
        let now = context.clock.monotonicMilliseconds()
        try await evictionPipeline.ended(owed.map { EndedEntry($0.entry, at: now) })
        try await unclaimed.drop(scan.takePending())
      }
      range = page.more ? rest(of: .prefix(context.layout.allRecords), after: page.records) : nil
    }
    for (cache, count) in departed {
      logger.info(
        "entries that belong to other shares have ended here",
        metadata: ["cache": "\(cache)", "share": "\(shares[cache]?.text ?? "")", "entries": "\(count)"])
    }
    for (key, reason) in scan.unreadable {
      logger.error("evictor: cannot read the record", metadata: ["key": "\(key)", "reason": "\(reason)"])
    }
    unclaimed.note(scan.totals)
    context.metrics.countScan(unreadable: scan.unreadable.count)
    return scan.totals
  }

  private func markers(
    for records: [KeyRecord], _ scan: OwedScan, at revision: Int64
  ) async throws(SidecarStoreError) -> [KeyRecord] {
    var markers: [KeyRecord] = []
    var range = scan.markerRange(for: records)
    while let next = range {
      let page = try await context.store.range(RangeQuery(next, revision: revision, limit: Int64(records.count)))
      markers += page.records
      range = page.more ? rest(of: next, after: page.records) : nil
    }
    return markers
  }

  private func rest(of range: KeyRange, after records: [KeyRecord]) -> KeyRange? {
    guard let last = records.last else { return nil }
    switch range {
    case .halfOpen(_, let end): return .halfOpen(start: last.key.successor, end: end)
    case .from: return .from(last.key.successor)
    case .single: return nil
    }
  }
}
