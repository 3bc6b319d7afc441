import Keyspace
import Primitives
import SidecarCore

/// Applies the answers of subscribers to entries, for the event half.
final class Outcomes: EvictionOutcomes {
  let context: SidecarContext
  private let journal: JournalWriter
  let pipeline: EntryPipeline
  let evictionPipeline: EvictionPipeline
  let caches: CacheTable
  private let due: SharedReads
  private let new: SharedReads
  private static let maxRounds = 16
  /// A search for live entries reads at most so many records. Millions of evicted ones may be in between.
  private static let maxSampledRecords = 65_536
  /// The rounds in which an acknowledgement waits for entries that refer to its entry. After that, they are left as they
  /// are: subscribers must not stand still because an entry cannot be evicted.
  private static let maxWaitingRounds = 12

  init(
    context: SidecarContext, journal: JournalWriter, pipeline: EntryPipeline, evictionPipeline: EvictionPipeline,
    caches: CacheTable
  ) {
    self.context = context
    self.journal = journal
    self.pipeline = pipeline
    self.evictionPipeline = evictionPipeline
    self.caches = caches
    due = Self.reads(context, journal, areNew: false)
    new = Self.reads(context, journal, areNew: true)
  }

  private static func reads(_ context: SidecarContext, _ journal: JournalWriter, areNew: Bool) -> SharedReads {
    SharedReads { question in
      do throws(SidecarStoreError) {
        let known = journal.revisions(of: question.evictions.map { $0.sequence })
        return .success(
          try await context.store.revisionsOfDue(
            question.evictions, known: known, areNew: areNew, layout: context.layout))
      } catch {
        return .failure(error)
      }
    }
  }

  func revisionsOfDue(
    _ items: [(sequence: UInt64, entry: EntryName)]
  ) async throws(SidecarStoreError) -> [Int64?] {
    try await due.answer(SharedReads.Question(evictions: items)).get()
  }

  func revisionsOfNew(
    _ items: [(sequence: UInt64, entry: EntryName)]
  ) async throws(SidecarStoreError) -> [Int64?] {
    try await new.answer(SharedReads.Question(evictions: items)).get()
  }

  /// Commits the cursors with the first changes that do not depend on other reads. A cursor that has passed an eviction
  /// is correct, whatever happens to the eviction.
  func settle(
    _ acknowledgements: [Acknowledgement], rosterRevision: Int64, cursors: [Transition]
  ) async throws(SidecarStoreError) -> SettlementOutcome {
    var settling = AcknowledgementRounds(
      acknowledgements, rosterRevision: rosterRevision,
      cachesWithReferences: try await cachesWithReferences(among: acknowledgements), layout: context.layout)
    var cursors = cursors
    var committed: [TransitionOutcome] = []
    if let removal = settling.removal {
      let companions = settling.isOpen ? [] : cursors
      let (revisions, outcomes) = try await context.store.commit(removing: removal, with: companions)
      context.noteRemoved(settling.noteRemoved(revisions))
      committed = outcomes
      cursors.removeFirst(companions.count)
    }
    for round in 0..<Self.maxRounds {
      if !settling.isOpen, cursors.isEmpty { break }
      committed += try await changeOpen(&settling, with: cursors, waits: round < Self.maxWaitingRounds).cursors
      cursors = []
    }
    guard !settling.isOpen else { throw .unavailable("too many changes of the same entries at the same time") }
    return SettlementOutcome(verdicts: settling.verdicts, cursors: committed, removed: settling.removed)
  }

  /// Runs one round. Returns the number of entries that it has changed.
  private func changeOpen(
    _ settling: inout AcknowledgementRounds, with cursors: [Transition] = [], waits: Bool = true
  ) async throws(SidecarStoreError) -> (count: Int, cursors: [TransitionOutcome]) {
    let hasConflicts = settling.hasConflicts
    if hasConflicts {
      let roster = try await context.store.get([context.layout.roster])[0]
      settling.noteRoster(revision: roster?.modRevision ?? 0)
    }
    let names = settling.openEntries
    let entries =
      settling.needsMarkers
      ? try await context.store.entries(names, layout: context.layout)
      : try await context.store.entriesWithoutMarkers(names, layout: context.layout)
    var changes = settling.plan(entries)
    if hasConflicts, waits { changes = settling.admit(try await release(changes)) }
    let deadlines = deadlines(of: entries, removedBy: changes)
    let outcomes = try await context.store.commit(changes.map { Transition($0) } + cursors)
    let (done, clearing) = settling.noteCommitted(outcomes.prefix(changes.count).map(\.revision))
    for (change, revision) in done {
      finish(change, deadline: deadlines[change.entry], revision: revision)
    }
    // This needs a commit of its own: transactions that are committed together may not see each other's effects.
    if !clearing.isEmpty { _ = try await context.store.commit(clearing.map(Transition.init)) }
    return (done.count, Array(outcomes.dropFirst(changes.count)))
  }

  /// The ends of the leases of live entries that are removed, on the process's monotonic clock.
  private func deadlines(of entries: [StoredEntry], removedBy changes: [EntryChange]) -> [EntryName: Int64] {
    let removed = Set(changes.lazy.filter { $0.after == nil && $0.before?.state == .live }.map(\.entry))
    if removed.isEmpty { return [:] }
    let living = entries.filter { removed.contains($0.entry) }
    let now = context.clock.monotonicMilliseconds()
    let times = context.store.knownTimeLeft(living.map { MarkerLease(marker: $0.marker, lease: $0.lease) })
    return zip(living, times).reduce(into: [:]) { $0[$1.0.entry] = $1.1.map { now + $0.remainingMilliseconds } }
  }

  /// Removes the records of evictions for which there is no subscriber at this revision, and returns their number.
  /// Records that have changed in the meantime stay, and so do those of entries that others refer to, until the next scan.
  func drop(_ evictions: [OwedScan.Pending], rosterRevision: Int64) async throws(SidecarStoreError) -> Int {
    var settling = AcknowledgementRounds(
      evictions.map {
        Acknowledgement(sequence: $0.sequence, entry: $0.entry, generation: $0.generation, isLast: true)
      }, rosterRevision: rosterRevision, layout: context.layout)
    return try await changeOpen(&settling).count
  }

  func keep(
    _ entry: EntryName, sequence: UInt64, ttlMilliseconds: Int64?
  ) async throws(SidecarStoreError) -> KeepOutcome {
    guard let cache = caches[entry.cache] else {
      throw .refused("no cache is called \(entry.cache): its policy has been removed, so nothing can be kept in it")
    }
    for _ in 0..<Self.maxRounds {
      let policyNumber = cache.policyNumber
      let stored = try await context.store.entries([entry], layout: context.layout)[0]
      let plan = try await context.planner(of: cache).planKeep(
        stored, sequence: sequence, ttlMilliseconds: ttlMilliseconds, newLease: FreshLease.pick())
      let revival: RevivalCandidate
      switch plan {
      case .answer(let outcome): return outcome
      case .revive(let candidate): revival = candidate
      }
      let issuedAt = context.clock.monotonicMilliseconds()
      guard let revived = try await journal.revive([revival])[0] else { continue }
      cache.remember(
        KeyMark(entry.key), RenewedLease(revival, revived, issuedAtMilliseconds: issuedAt), policyNumber: policyNumber,
        at: context.clock.monotonicMilliseconds())
      pipeline.renewRefs(revival.after.refs, of: entry.key, in: cache)
      return .kept
    }
    throw .unavailable("too many changes of the same entry at the same time")
  }

  // MARK: Janitors

  func take(_ report: JanitorReport, from subscriber: String, workedThrough: UInt64) -> Int64? {
    let now = context.clock.monotonicMilliseconds()
    context.disks.withLock { $0.take(report, from: subscriber, workedThrough: workedThrough, at: now) }
    return report.disk.flatMap { caches[report.cache]?.policy.freeSpace?.bytes(ofDisk: $0.totalBytes) }
  }

  func forgetReport(from subscriber: String) { context.disks.withLock { $0.forget(subscriber) } }

  func isDeletedByCache(_ entry: EntryName) -> Bool { context.deletedByCache.contains(entry) }

  func livingKeys(of cache: String, after key: inout Bytes, _ count: Int) async throws(SidecarStoreError) -> [Bytes] {
    let all = KeyRange.prefix(context.layout.records(of: cache))
    var keys: [Bytes] = []
    var (limit, read, hasWrapped) = (Int64(2 * count), 0, key.isEmpty)
    while keys.count < count, read < Self.maxSampledRecords {
      let range = key.isEmpty ? all : all.after(context.layout.record(EntryName(cache: cache, key: key)))
      guard let range else { break }
      let page = try await context.store.range(RangeQuery(range, limit: limit))
      for stored in page.records where keys.count < count {
        guard let entry = context.layout.entry(of: stored.key) else { continue }
        key = entry.key
        if (try? EntryRecord(decoding: stored.value))?.state == .live, !keys.contains(key) { keys.append(key) }
      }
      (limit, read) = (min(4 * limit, context.store.maxWalkPage), read + page.records.count)
      guard !page.more, keys.count < count else { continue }
      key = Bytes()
      if hasWrapped { break }
      hasWrapped = true
    }
    return keys
  }

  private func finish(_ change: EntryChange, deadline: Int64?, revision: Int64) {
    context.note(change, revision: revision)
    context.reportRemoved(change, deadline: deadline, revision: revision)
    guard change.after == nil, change.before?.state == .live else { return }
    caches[change.entry.cache]?.forget(
      change.entry.key, revision: revision, at: context.clock.monotonicMilliseconds())
  }
}
