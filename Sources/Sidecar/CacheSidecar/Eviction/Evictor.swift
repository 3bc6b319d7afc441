import HostSupport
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
  private static let quietScanAttempts = 5

  private let context: SidecarContext
  private let journal: JournalWriter
  private let decider: EvictionDecider
  private let unclaimed: UnclaimedEvictions
  private let insight: InsightKeeper
  private let logger: Logger
  private let departures: Departures
  private let turnovers: TurnoverWatch
  /// The shares of the caches at the last scan.
  private let scannedShares = Mutex<[String: KeyShare]>([:])
  /// The caches at the last scan.
  private let scannedCaches: Mutex<Set<String>> = Mutex([])
  /// The watch has reported all ended markers up to this revision. 0: entries may have ended unseen, so remembered
  /// leases are not valid.
  private let seenRevision = Mutex<Int64>(0)

  private static let scanMilliseconds: Int64 = 3_600_000
  private static let minScanMilliseconds: Int64 = 600_000
  /// A sidecar that is alone misses no change.
  private static let loneScanMilliseconds: Int64 = 86_400_000
  private static let compactionLookMilliseconds: Int64 = 30_000

  init(
    context: SidecarContext, journal: JournalWriter, decider: EvictionDecider, unclaimed: UnclaimedEvictions,
    insight: InsightKeeper, logger: Logger
  ) {
    self.context = context
    self.journal = journal
    self.decider = decider
    self.unclaimed = unclaimed
    self.insight = insight
    departures = Departures(context: context, journal: journal)
    turnovers = TurnoverWatch(context: context)
    self.logger = logger
  }

  /// Must be called before the first hit: the watch reports all entries that end after this.
  func open() async throws(SidecarStoreError) {
    let revision = try await currentRevision()
    seenRevision.withLock { $0 = revision }
    let first = try await context.store.range(RangeQuery(.prefix(context.layout.allRecords), limit: 1))
    guard first.records.isEmpty else { return }
    context.caches.totals.withLock { totals in
      totals.beginCount()
      totals.finishCount([:], at: first.revision)
    }
  }

  /// Runs until cancelled, which happens when this sidecar becomes the evictor or ceases to be it.
  func serve(isEvictor: Bool) async {
    context.metrics.setEvictor(isEvictor)
    defer {
      context.metrics.setEvictor(false)
      decider.clear()
    }
    await context.clock.retrying("evictor: failed; starting again", logger) {
      try await watchAndScan(isEvictor: isEvictor)
    }
  }

  /// Runs until something fails.
  private func watchAndScan(isEvictor: Bool) async throws {
    let found = try await context.store.range(RangeQuery(.single(context.layout.journalHead)))
    if let head = found.records.first { try await journal.catchUp(with: head) }
    let seen = startOfWatch(now: found.revision)
    let inbox = isEvictor ? EndedInbox() : nil
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await self.watch(from: seen + 1, scannedFrom: found.revision, telling: inbox) }
      group.addTask { try await self.journal.follow(from: found.revision + 1) }
      if let inbox {
        group.addTask { try await inbox.serve { try await self.decider.endedMarkers($0) } }
        group.addTask { try await self.decider.emit() }
        group.addTask { [decider] in
          try await self.context.store.enforceDeadlines { due async throws(SidecarStoreError) in
            try await decider.evict(due)
          }
        }
      }
      repeat {
        try await scanDespiteCompactions(evicting: isEvictor)
        // Wait for the first of two events: the watch fails, or the next scan is due.
        group.addTask { try await self.waitForNextScan(isEvictor: isEvictor) }
        try await group.next()
      } while !Task.isCancelled
    }
  }

  private var shares: [String: KeyShare] { context.caches.all.compactMapValues(\.share) }

  /// Waits an hour, or less if a policy requires it, a cache is new or has another share, a queue has overflowed, or the counts of
  /// a cache are worn. If a compaction may have removed deletions that the watch has not read, it returns early, but not
  /// before ten minutes.
  private func waitForNextScan(isEvictor: Bool) async throws {
    let begun = context.clock.monotonicMilliseconds()
    var seen = try await currentRevision()
    var looked = begun
    while true {
      try await context.clock.sleepUntilTick()
      let now = context.clock.monotonicMilliseconds()
      if now - begun >= scanInterval(isEvictor: isEvictor) || (isEvictor && decider.takeOverflow()) { return }
      // While many entries go, a count says little and would only delay them.
      if !decider.isBehind, insight.wantsCount(after: now - begun) { return }
      if shares != scannedShares.withLock({ $0 }) { return }
      if Set(context.caches.keys) != scannedCaches.withLock({ $0 }) { return }
      guard now - begun >= Self.minScanMilliseconds, now - looked >= Self.compactionLookMilliseconds else { continue }
      looked = now
      if try await context.store.mayHaveLostDeletes(since: seen) { return }
      seen = try await currentRevision()
    }
  }

  private func scanInterval(isEvictor: Bool) -> Int64 {
    let unclaimed = isEvictor ? context.caches.values.compactMap { $0.policy.unclaimedAfterMilliseconds }.min() : nil
    return min(
      context.clock.isAlone ? Self.loneScanMilliseconds : Self.scanMilliseconds, unclaimed.map { $0 / 4 } ?? .max)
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
    for cache in context.caches.values { cache.forgetAll() }
    return revision
  }

  /// The scan evicts entries that ended up to `scanRevision`. `inbox` is nil when another sidecar evicts.
  private func watch(from revision: Int64, scannedFrom scanRevision: Int64, telling inbox: EndedInbox?) async throws {
    for try await batch in context.store.watchLeases(from: revision) {
      let ended = batch.leases
      var cache: SidecarCache?
      let now = context.clock.monotonicMilliseconds()
      for lease in ended {
        if cache?.name != lease.entry.cache { cache = context.caches[lease.entry.cache] }
        if let cache { forget(lease, in: cache, at: now) }
      }
      // Only an event proves that the start of the watch has not been compacted.
      if let last = batch.revision { seenRevision.withLock { $0 = last } }
      guard let inbox else { continue }
      let entries = ended.filter { $0.isOwed && $0.revision > scanRevision }.map { ended in
        EndedEntry(ended.entry, at: now - ended.overdueMilliseconds)
      }
      try await inbox.add(entries)
    }
    throw SidecarStoreError.unavailable("the watch on the entries' expiry keys has ended")
  }

  /// Forgets renewals that no longer hold, although the lease was not over.
  private func forget(_ lease: EvictionPlanner.EndedLease, in cache: SidecarCache, at now: Int64) {
    switch lease.cause {
    case .expired: return
    case .removed: cache.drop(lease.entry.key, revision: lease.revision, at: now)
    case .ended: cache.forget(lease.entry.key, revision: lease.revision, at: now)
    }
  }

  // MARK: Scan

  /// A scan reads at one revision, which any client may compact meanwhile. Then only the scan begins again, while the
  /// watch and the evictions go on.
  private func scanDespiteCompactions(evicting: Bool) async throws {
    for attempt in 1... {
      do throws(SidecarStoreError) { return try await scan(evicting: evicting) } catch {
        guard error == .compaction else { throw error }
      }
      if attempt == Self.quietScanAttempts {
        logger.warning(
          """
          entries cannot be counted, because the store compacts its history before a scan can finish: configure \
          the store to keep more history
          """)
      }
      try await context.clock.pause(SidecarClock.tickMilliseconds)
    }
  }

  /// Reads all records at one revision, recounts the totals and deadlines, and evicts the entries that are due.
  func scan(evicting: Bool = true) async throws(SidecarStoreError) {
    context.caches.totals.withLock { $0.beginCount() }
    insight.beginCount()
    turnovers.beginCount()
    do throws(SidecarStoreError) {
      let head = try await context.store.range(RangeQuery(.single(context.layout.journalHead)))
      insight.placeCount(at: head)
      let totals = try await walk(at: head.revision, evicting: evicting)
      context.caches.totals.withLock { $0.finishCount(totals, at: head.revision) }
      let shares = scannedShares.withLock { $0 }
      context.caches.countedShares.withLock { $0 = shares }
      context.limitsAreDue.ring()
      insight.finishCount()
      turnovers.finishCount()
    } catch {
      context.caches.totals.withLock { $0.abandonCount() }
      insight.abandonCount()
      throw error
    }
  }

  private func walk(at revision: Int64, evicting: Bool) async throws(SidecarStoreError) -> [String: CacheTotals] {
    var scan = OwedScan(
      layout: context.layout, cachesWithPending: evicting ? unclaimed.caches : [], collectsLive: true)
    var pages = StorePages(.prefix(context.layout.allRecords), of: context.store, revision: revision)
    var departed: [String: Int] = [:]
    let shares = shares
    scannedShares.withLock { $0 = shares }
    scannedCaches.withLock { $0 = Set(context.caches.keys) }
    while let records = try await pages.next() {
      let markers = try await markers(for: records, scan, at: revision)
      scan.add(records: records, markerKeys: markers.map(\.key))
      let live = scan.takeLive()
      turnovers.count(live)
      insight.count(live, markers, at: try await context.now())
      let owed = scan.takeOwed()
      if evicting {
        if !shares.isEmpty { departed.merge(try await departures.end(records), uniquingKeysWith: +) }
        let now = context.clock.monotonicMilliseconds()
        try await decider.ended(owed.map { EndedEntry($0.entry, at: now) })
        try await unclaimed.drop(scan.takePending())
      }
    }
    for (cache, count) in departed {
      logger.info(
        "entries that belong to other shares have ended here",
        metadata: ["cache": "\(cache)", "share": "\(shares[cache]?.text ?? "")", "entries": "\(count)"])
    }
    for (key, reason) in scan.unreadable {
      logger.error(
        "evictor: cannot read the record; unless a later release has written it, delete it with `etcdctl del`",
        metadata: ["key": "\(key)", "reason": "\(reason)"])
    }
    unclaimed.note(scan.totals)
    context.metrics.countScan(unreadable: scan.unreadable.count)
    return scan.totals
  }

  private func markers(
    for records: [KeyRecord], _ scan: OwedScan, at revision: Int64
  ) async throws(SidecarStoreError) -> [KeyRecord] {
    guard let range = scan.markerRange(for: records) else { return [] }
    var pages = StorePages(range, of: context.store, limit: records.count, revision: revision)
    var markers: [KeyRecord] = []
    while let page = try await pages.next() { markers += page }
    return markers
  }
}
