import InsightCore
import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Does the background work for the caches' insight books: counts all entries with the evictor's scan, follows the
/// evictions of other sidecars in the journal, and keeps the files in the data folder.
package final class InsightKeeper: Sendable {
  private struct State {
    var countBegun: Int64 = 0
    var countTook: Int64 = 0
    /// The journal's last number that the books include.
    var position: UInt64 = 0
  }

  /// The pause between two counts is this many times as long as a count.
  private static let countShare: Int64 = 500
  private static let minCountPause: Int64 = 10_000
  /// A slower count has mostly waited, as for a new leader. That wait must not delay the next count.
  private static let leastCountedPerMillisecond: Int64 = 10
  /// At least this many entries are counted in a millisecond. The last count may have found far fewer than there are now.
  private static let countedPerMillisecond: Int64 = 1_000
  private static let minuteMilliseconds: Int64 = 60_000
  private static let (saveMinutes, forgetMinutes): (Int64, Int64) = (5, 60)
  private static let pageItems = 1_000

  private let context: SidecarContext
  private let journal: JournalWriter
  private let hearing: HearingKeeper
  private let logger: Logger
  private let state = Mutex(State())
  private let files: InsightFiles
  private let samples: SampleExchange
  /// The store may be slow, and the files must not wait for it.
  private let ticks = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  /// `folder` has what an earlier run has learned. Without one, a restart forgets.
  init(
    context: SidecarContext, journal: JournalWriter, hearing: HearingKeeper, roster: SubscriberRoster, folder: String?,
    logger: Logger
  ) {
    self.context = context
    self.hearing = hearing
    self.journal = journal
    self.logger = logger
    files = InsightFiles(context: context, roster: roster, folder: folder, logger: logger)
    samples = SampleExchange(context: context)
  }

  /// Reads the cache's files. Must be called when the journal is open, and before the cache's first request.
  func remember(_ cache: SidecarCache) async {
    await files.work { self.files.open(cache) }
    let epoch = journal.epoch
    let checksum = CRC32C.checksum(Array(hearing.name.utf8))
    cache.insight.update { book, _ in
      book.pages?.epoch = epoch
      book.sidecarChecksum = checksum
    }
  }

  /// What the chronicle knows of an entry; nil if the cache has none.
  package func search(_ key: Bytes, in cache: SidecarCache) async -> ChronicleSearch? {
    await files.work { self.files.search(key, in: cache.name, epoch: self.journal.epoch) }
  }

  /// Nil if the cache has no chronicle.
  package func gone(_ query: GonePage.Query, in cache: SidecarCache) async -> GonePage? {
    await files.work { self.files.gone(query, in: cache.name) }
  }

  /// The first of these keys of which the chronicle has a record.
  func firstRemembered(among keys: [Bytes], in cache: SidecarCache) async -> Bytes? {
    await files.work { self.files.firstRemembered(among: keys, in: cache.name) }
  }

  // MARK: Advice

  /// With several sidecars, the advice comes from the sample in the store, which is the same for all.
  package func advice(for cache: SidecarCache) async -> Advice {
    var shared: UseSample?
    var caveat = ""
    if hearing.account(of: cache).hasCompany {
      do throws(SidecarStoreError) {
        try await samples.writeIfDue(cache)
        shared = try await samples.read(cache)?.sample
      } catch {
        caveat = " The latest uses at other sidecars are missing: \(error)."
      }
    }
    let gaps = hearing.gaps(of: cache)
    let unrecorded = cache.unrecordedHitCount
    let (own, facts, now) = cache.insight.update { book, now in
      book.advance(to: now, coalescedHits: unrecorded)
      return (book.record.sample, book.facts(gaps: gaps), now.wall)
    }
    var advice = Advisor(policy: cache.policy, source: .cache(facts)).advice(shared ?? own, at: now)
    advice.text += caveat
    return advice
  }

  private func shareSamples() async {
    for await _ in ticks.stream {
      for cache in context.caches.values where hearing.account(of: cache).hasCompany {
        do throws(SidecarStoreError) { try await samples.writeIfDue(cache) } catch {
          logger.debug(
            "the uses of a cache could not be shared with the other sidecars yet",
            metadata: ["cache": "\(cache.name)", "error": "\(error)"])
        }
      }
    }
  }

  // MARK: Counts

  /// Whether the cache should be counted again after this time: if the counts are worn, or if other sidecars change
  /// entries.
  func wantsCount(after passed: Int64) -> Bool {
    let state = state.withLock { $0 }
    let entries = context.caches.totals.withLock { $0.totals.values.reduce(0) { $0 + $1.liveEntries } }
    let evicting = context.caches.totals.withLock { $0.totals.values.reduce(0) { $0 + $1.evictingEntries } }
    let work = min(state.countTook, (entries + evicting) / Self.leastCountedPerMillisecond)
    let expected = max(work, entries / Self.countedPerMillisecond)
    guard passed >= max(Self.minCountPause, expected * Self.countShare) else { return false }
    if hasCompany { return true }
    return context.caches.values.contains { $0.insight.update { $0.wantsCount(at: $1) } }
  }

  private var hasCompany: Bool { context.caches.values.contains { hearing.account(of: $0).hasCompany } }

  func beginCount() {
    let now = context.clock.monotonicMilliseconds()
    state.withLock { $0.countBegun = now }
    for cache in context.caches.values { cache.insight.update { $0.beginCount(at: $1) } }
  }

  /// `found` is the journal's head at the revision at which the cache is counted.
  func placeCount(at found: RangeResult) {
    let head = found.records.first.flatMap { try? JournalHead(decoding: $0.value) }
    for cache in context.caches.values {
      cache.insight.update { book, _ in book.placeCount(revision: found.revision, sequence: (head?.next ?? 1) - 1) }
    }
  }

  /// Takes the live entries of one page, in the order of their keys, with all markers of the page.
  func count(_ entries: [OwedScan.Live], _ markers: [KeyRecord], at time: StoreMoment) {
    // The later keys of a cache replace the earlier ones.
    for (cache, last) in Dictionary(entries.map { ($0.entry.cache, $0.entry.key) }, uniquingKeysWith: { $1 }) {
      context.caches[cache]?.insight.update { book, _ in book.expectCount(through: last) }
    }
    let now = context.clock.monotonicMilliseconds()
    let held = entries.map { entry in
      if entry.lease != 0 { return MarkerLease(marker: entry.ownMarker, lease: entry.lease) }
      let marker = entry.markerPlace.map { markers[$0] }
      return MarkerLease(marker: marker.flatMap { try? EntryMarker(decoding: $0.value) }, lease: marker?.lease ?? 0)
    }
    let times = context.store.knownTimeLeft(held)
    var start = 0
    while start < entries.count {
      let cache = entries[start].entry.cache
      let end = entries[start...].firstIndex { $0.entry.cache != cache } ?? entries.count
      let part = start..<end
      start = end
      guard let aging = context.caches[cache]?.aging(at: time).withoutOpenGap else { continue }
      context.caches[cache]?.insight.update { book, moment in
        let counted = part.compactMap { index -> DeadlineBook.Counted? in
          let (key, record) = (entries[index].entry.key, entries[index].record)
          guard book.rules.policy.owns(key) else { return nil }
          let age = times[index].map { LeaseAge($0, record, key, held[index].marker, aging, at: now) }
          return DeadlineBook.Counted(
            key: key, footprint: EntryFootprint(deadline: age?.deadline, size: CompactSize(record.sizeBytes)),
            usedAt: now - (age?.idleMilliseconds ?? 0), isPinned: book.rules.isPinned(key),
            isChanging: age == nil && held[index].lease != 0)
        }
        book.count(counted, at: moment)
      }
    }
  }

  func finishCount() {
    for cache in context.caches.values { cache.insight.update { book, _ in book.finishCount() } }
    let now = context.clock.monotonicMilliseconds()
    state.withLock { $0.countTook = now - $0.countBegun }
  }

  func abandonCount() {
    for cache in context.caches.values { cache.insight.update { book, _ in book.abandonCount() } }
  }

  // MARK: Background work

  /// Runs until cancelled, and saves everything at the end.
  func run() async {
    await withTaskGroup { group in
      group.addTask { await self.follow() }
      group.addTask { await self.keepFiles() }
      group.addTask { await self.shareSamples() }
      await group.waitForAll()
    }
  }

  private func keepFiles() async {
    let begun = context.clock.monotonicMilliseconds()
    var minute: Int64 = 0
    while true {
      do { try await context.clock.pauseUntilTick() } catch { break }
      if hasCompany { ticks.continuation.yield() }
      let last = exchange(&minute, with: (context.clock.monotonicMilliseconds() - begun) / Self.minuteMilliseconds)
      // An idle sidecar wakes no further thread.
      guard minute > last || hasUnwrittenRecords else { continue }
      await files.work { [minute] in self.writeFiles(inMinute: minute, after: last) }
    }
    await files.work { [self] in
      passMinute()
      files.flush()
      files.save(at: position, isLast: true)
    }
  }

  private var hasUnwrittenRecords: Bool {
    context.caches.values.contains { $0.insight.update { book, _ in book.pages?.hasChanged == true } }
  }

  private func writeFiles(inMinute minute: Int64, after last: Int64) {
    files.flush()
    if minute > last { passMinute() }
    if minute / Self.forgetMinutes > last / Self.forgetMinutes { forgetOld() }
    if minute / Self.saveMinutes > last / Self.saveMinutes { files.save(at: position, isLast: false) }
  }

  /// What this sidecar has written itself is included, although `follow` may not have passed it yet.
  private var position: (epoch: UInt32, sequence: UInt64) {
    let followed = state.withLock { $0.position }
    let own = journal.state.withLock { $0.ownSequences.range(containing: followed + 1) }
    return (journal.epoch, own?.upperBound ?? followed)
  }

  private func passMinute() {
    for cache in context.caches.values {
      let coalesced = cache.unrecordedHitCount
      cache.insight.update { $0.advance(to: $1, coalescedHits: coalesced) }
    }
    files.noteAcknowledgements(epoch: journal.epoch)
  }

  private func forgetOld() { for cache in context.caches.values { cache.insight.update { $0.forgetOld(at: $1) } } }

  // MARK: Evictions by other sidecars

  private func follow() async {
    let start = files.position(in: journal.epoch).map { max($0, journal.first - 1) } ?? journal.head
    state.withLock { $0.position = min(start, journal.head) }
    for await _ in journal.advances() {
      do throws(SidecarStoreError) { try await catchUp() } catch {
        logger.debug("the evictions of other sidecars could not be read yet", metadata: ["error": "\(error)"])
      }
    }
  }

  private func catchUp() async throws(SidecarStoreError) {
    while !Task.isCancelled {
      let head = journal.head
      let position = state.withLock { $0.position }
      guard position < head else { return }
      let own = journal.state.withLock { $0.ownSequences.range(containing: position + 1) }
      if let own {
        pass(min(own.upperBound, head))
        continue
      }
      let page = try await journal.items(from: position + 1, limit: Self.pageItems)
      // The numbers before the first item are trimmed.
      guard let last = page.last else { return pass(head) }
      let owned = journal.state.withLock { $0.ownSequences }
      journal.noteOthers(page.filter { !owned.contains($0.sequence) })
      pass(last.sequence)
    }
  }

  private func pass(_ sequence: UInt64) {
    state.withLock { $0.position = sequence }
    journal.state.withLock { $0.ownSequences.removeAll(through: sequence) }
  }
}
