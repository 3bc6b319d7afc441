import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Decides all evictions. It takes into account the entries that refer to the candidates, pins and the emission rate.
/// `ReferrerWalk` has the rules; this type reads for it and commits its verdict.
final class EvictionPipeline: Sendable {
  let context: SidecarContext
  private let journal: JournalWriter
  let caches: CacheTable
  let actions: UnreadActions
  private let rules: RulesKeeper
  private let hearing: HearingKeeper
  private let logger: Logger
  private let departures: Departures
  private let queues: EmissionQueues
  /// Whether more entries were due at the last look than one commit takes.
  let isBehindNow = Atomic<Bool>(false)

  private static let maxRounds = 16
  private static let maxConcurrentReads = 64

  init(
    context: SidecarContext, journal: JournalWriter, caches: CacheTable, rules: RulesKeeper,
    hearing: HearingKeeper, logger: Logger
  ) {
    departures = Departures(context: context, journal: journal)
    queues = EmissionQueues(caches: caches, metrics: context.metrics)
    self.context = context
    self.journal = journal
    self.caches = caches
    self.rules = rules
    self.hearing = hearing
    self.logger = logger
    actions = UnreadActions(context: context)
  }

  // MARK: Age

  /// Empties the queues. The sidecar that is the evictor finds the entries again by a scan.
  func clear() {
    isBehindNow.store(false, ordering: .relaxed)
    queues.clear()
  }

  /// Takes entries that had no marker when they were last read.
  func ended(_ entries: [EndedEntry]) async throws(SidecarStoreError) {
    for (cache, entries) in Self.byCache(entries, \.entry) {
      if let rate = caches[cache]?.policy.ownEmitRate {
        queues.offer(entries, of: cache, rate: rate, at: context.clock.monotonicMilliseconds())
      } else {
        try await expire(entries, cache)
      }
    }
  }

  /// Evicts queued entries at the emission rate, until cancelled.
  func emit() async throws {
    while true {
      try await queues.wait()
      for (cache, entries) in queues.takeDue(at: context.clock.monotonicMilliseconds()) {
        try await expire(entries, cache)
      }
    }
  }

  /// Returns true once after a queue has overflowed. The dropped entries are then only in the store, and a scan finds
  /// them.
  func takeOverflow() -> Bool { queues.takeOverflow() }

  private func expire(_ entries: [EndedEntry], _ cache: String) async throws(SidecarStoreError) {
    var rest = entries[...]
    while !rest.isEmpty {
      let page = rest.prefix(Limits.maxJournalChunkItems)
      rest = rest.dropFirst(page.count)
      let endedAt = Dictionary(page.map { ($0.entry, $0.endedAtMilliseconds) }, uniquingKeysWith: min)
      try await expire(read(page.map(\.entry), endedAt, haveEnded: true), cache, areDistinct: false)
    }
  }

  /// Evicts at most `Limits.maxJournalChunkItems` entries as they were just read.
  func expire(
    _ entries: [StoredEntry], _ cache: String, areDistinct: Bool
  ) async throws(SidecarStoreError) {
    var open = try await tryToExpire(entries, cache, areDistinct: areDistinct, afresh: false)
    if open.isEmpty { return }
    let endedAt = Dictionary(
      entries.compactMap { entry in entry.endedAtMilliseconds.map { (entry.entry, $0) } }, uniquingKeysWith: min)
    for _ in 1..<Self.maxRounds where !open.isEmpty {
      try await rules.load()
      open = try await tryToExpire(read(open, endedAt), cache, areDistinct: false, afresh: true)
    }
    if !open.isEmpty { try await postpone(open, cache) }
  }

  /// Returns the entries that have changed meanwhile.
  private func tryToExpire(
    _ entries: [StoredEntry], _ cache: String, areDistinct: Bool, afresh: Bool
  ) async throws(SidecarStoreError) -> [EntryName] {
    let isOver = { (entry: StoredEntry) in entry.record?.state == .live && entry.marker == nil }
    var found = entries.allSatisfy(isOver) ? entries : entries.filter(isOver)
    if let cache = caches[cache] { found = try await departures.end(found, of: cache) }
    let span = try await span(of: cache, found, afresh: afresh)
    found = try await keepNeeded(try await keepUnheard(found, cache, span), cache)
    return try await settle(found, .age, cache, areDistinct: areDistinct, guards: span.guards).lost
  }

  /// Also notes when their leases ended.
  private func read(
    _ names: [EntryName], _ endedAt: [EntryName: Int64], haveEnded: Bool = false
  ) async throws(SidecarStoreError) -> [StoredEntry] {
    var entries = try await read(names, haveEnded: haveEnded)
    for place in entries.indices { entries[place].endedAtMilliseconds = endedAt[entries[place].entry] }
    return entries
  }

  private func span(
    of cache: String, _ entries: [StoredEntry], afresh: Bool
  ) async throws(SidecarStoreError) -> HearingSpan {
    guard !entries.isEmpty, let cache = caches[cache] else { return HearingSpan() }
    return try await hearing.span(of: cache, afresh: afresh)
  }

  /// Keeps entries that may have been used without a report, for the rest of a whole lease since then. Returns the
  /// entries that are due all the same.
  private func keepUnheard(
    _ entries: [StoredEntry], _ name: String, _ span: HearingSpan
  ) async throws(SidecarStoreError) -> [StoredEntry] {
    guard let cache = caches[name], let heard = span.heardForMilliseconds else { return entries }
    var (due, kept): ([StoredEntry], [EntryChange]) = ([], [])
    let planner = cache.planner
    for stored in entries {
      let change = stored.record.flatMap { record in
        planner.planUnheard(stored, record, heardForMilliseconds: heard, newLease: FreshLease.pick())
      }
      if let change { kept.append(change) } else { due.append(stored) }
    }
    if !kept.isEmpty {
      // A conflict means that a hit has renewed the entry.
      context.reportKept(kept, try await context.store.commit(kept.map(Transition.init)))
      context.metrics.countHeld(kept.count)
    }
    return due
  }

  /// Holds entries that cannot be decided, so that the others do not wait for them. Such entries change all the time,
  /// or belong to a ring with more referrers than one transaction can guard.
  private func postpone(_ names: [EntryName], _ cache: String) async throws(SidecarStoreError) {
    guard let planner = caches[cache]?.planner else {
      throw .unavailable("too many changes of the same entries at the same time")
    }
    let holds = try await read(names).compactMap { stored -> EntryChange? in
      guard let record = stored.record, record.state == .live, stored.marker == nil else { return nil }
      return planner.planHold(
        stored, record, forMilliseconds: ReferrerWalk.holdWhenUndecidedMilliseconds, newLease: FreshLease.pick())
    }
    if holds.isEmpty { return }
    context.reportKept(holds, try await context.store.commit(holds.map(Transition.init)))
    context.metrics.countHeld(holds.count)
    logger.warning(
      "the eviction of entries is put off: they change all the time, or too many in a ring refer to each other",
      metadata: ["cache": "\(cache)", "count": "\(holds.count)", "one": "\(holds[0].entry.key)"])
  }

  // MARK: Removal

  /// Evicts these entries now, with all entries that refer to them. Returns the revision of each eviction. An entry
  /// that is missing from the result has changed in the meantime or did not exist.
  func delete(_ names: [EntryName]) async throws(SidecarStoreError) -> [EntryName: Int64] {
    var done: [EntryName: Int64] = [:]
    for (cache, names) in Self.byCache(names, \.self) {
      let found = try await read(names).filter { $0.record?.state == .live }
      for (entry, revision) in try await settle(found, .removal(.deleted), cache).done { done[entry] = revision }
    }
    return done
  }

  /// Evicts those of these entries that are live, because something that they refer to is gone. Entries that refer to them
  /// go, too.
  func cascade(_ names: [EntryName]) async throws(SidecarStoreError) {
    for (cache, names) in Self.byCache(names, \.self) {
      var open = names
      for round in 0..<Self.maxRounds where !open.isEmpty {
        if round > 0 { try await rules.load() }
        open = try await settle(try await read(open), .removal(.cascade), cache).lost
      }
    }
  }

  /// Evicts these entries of one cache to reduce its size, with all entries that refer to them, except pinned ones.
  /// Returns the number of bytes evicted.
  func shrink(_ names: [EntryName], _ cache: String) async throws(SidecarStoreError) -> Int64 {
    let found = try await read(names).filter { $0.record?.state == .live }
    return try await settle(found, .size, cache).bytes
  }

  // MARK: Both

  private struct Outcome {
    var done: [(entry: EntryName, revision: Int64)] = []
    var bytes: Int64 = 0
    var lost: [EntryName] = []
  }

  private func settle(
    _ entries: [StoredEntry], _ purpose: ReferrerWalk.Purpose, _ cache: String, areDistinct: Bool = false,
    guards given: [Comparison] = []
  ) async throws(SidecarStoreError) -> Outcome {
    if entries.isEmpty { return Outcome() }
    let known = caches[cache].map { [cache: $0.rules] } ?? [:]
    var guards = given
    if let rules = known[cache] {
      guards.append(.isAt(context.layout.rulesVersion(of: cache), revision: rules.revision))
    }
    let referrers = KeyRange.prefix(context.layout.referrers(of: cache))
    var query = RangeQuery(referrers, limit: 1)
    query.keysOnly = true
    let areUnreferred = try await context.store.range(query).records.isEmpty
    if areUnreferred { guards.append(.isEmpty(referrers)) }
    var verdict: ReferrerWalk.Verdict
    if areUnreferred, areDistinct {
      verdict = ReferrerWalk.verdict(onUnreferred: entries, purpose: purpose, layout: context.layout, rules: known)
    } else {
      var walk = ReferrerWalk(entries, purpose: purpose, layout: context.layout, rules: known)
      if areUnreferred { walk.skipReferrers() }
      while let need = walk.need { try await fill(&walk, need) }
      verdict = walk.verdict()
    }
    try await keep(verdict, cache)
    var candidates: [EvictionCandidate] = []
    swap(&candidates, &verdict.evictions)
    if purpose != .age { candidates = try await measured(candidates) }
    let decidedAt = context.clock.wallMilliseconds()
    for place in candidates.indices { candidates[place].decidedAtMilliseconds = decidedAt }
    let revisions = try await journal.evict(candidates, guards: guards)
    return outcome(of: candidates, revisions, cache, deferred: verdict.deferred)
  }

  /// Also forgets the leases that have ended before their time.
  private func outcome(
    of candidates: [EvictionCandidate], _ revisions: [Int64?], _ cache: String, deferred: [EntryName]
  ) -> Outcome {
    var outcome = Outcome(lost: deferred)
    outcome.done.reserveCapacity(candidates.count)
    // Read by their places: a candidate is large, and so expensive to copy.
    for place in candidates.indices {
      let entry = candidates[place].entry
      guard let revision = revisions[place] else {
        outcome.lost.append(entry)
        continue
      }
      outcome.done.append((entry, revision))
      outcome.bytes &+= candidates[place].record.sizeBytes
      if candidates[place].lease != 0 {
        caches[cache]?.forget(entry.key, revision: revision, at: context.clock.monotonicMilliseconds())
      }
    }
    return outcome
  }

  private func fill(_ walk: inout ReferrerWalk, _ need: ReferrerWalk.Need) async throws(SidecarStoreError) {
    switch need {
    case .referrers(let names): walk.take(referrers: try await referrers(of: names))
    case .entries(let names): walk.take(entries: try await read(names))
    case .remaining(let entries):
      let times = try await context.store.timeLeft(entries.map { MarkerLease(marker: $0.marker, lease: $0.lease) })
      walk.take(remaining: times.map { $0?.remainingMilliseconds }, of: entries)
    }
  }

  /// Grants leases to the entries that stay. A conflict means that a hit has renewed the entry.
  private func keep(_ verdict: ReferrerWalk.Verdict, _ cache: String) async throws(SidecarStoreError) {
    var changes: [EntryChange] = []
    if let planner = caches[cache]?.planner {
      for (stored, time) in verdict.holds {
        guard let record = stored.record else { continue }
        changes.append(planner.planHold(stored, record, forMilliseconds: time, newLease: FreshLease.pick()))
      }
      for stored in verdict.pinned {
        guard let record = stored.record else { continue }
        changes.append(planner.planPinned(stored, record, newLease: FreshLease.pick()))
      }
    }
    var transitions = changes.map(Transition.init)
    transitions += verdict.stale.map {
      Transition(comparisons: [$0.guardedBy], operations: [.delete(DeleteRequest(.single($0.key)))])
    }
    if transitions.isEmpty { return }
    context.reportKept(changes, try await context.store.commit(transitions))
    context.metrics.countHeld(changes.count)
  }

  /// Returns the entries in the order of `names`. The scan reports records that cannot be decoded.
  func read(_ names: [EntryName], haveEnded: Bool = false) async throws(SidecarStoreError) -> [StoredEntry] {
    let results =
      haveEnded
      ? try await context.store.readEnded(names, layout: context.layout)
      : try await context.store.readEntries(names, layout: context.layout)
    return zip(names, results).map { name, result in
      switch result {
      case .success(let stored): stored
      case .failure: StoredEntry(unreadable: name)
      }
    }
  }

  func referrers(of names: [EntryName]) async throws(SidecarStoreError) -> [(keys: [Bytes], revision: Int64)] {
    var lists: [(keys: [Bytes], revision: Int64)] = []
    var rest = names[...]
    while !rest.isEmpty {
      let part = Array(rest.prefix(Self.maxConcurrentReads))
      rest = rest.dropFirst(part.count)
      let context = context
      let read = await withTaskGroup(of: (Int, Result<([Bytes], Int64), SidecarStoreError>).self) { group in
        for (index, name) in part.enumerated() {
          group.addTask {
            do throws(SidecarStoreError) {
              let found = try await context.store.all(.prefix(context.layout.referrers(of: name)), keysOnly: true)
              return (index, .success((found.records.map(\.key), found.revision)))
            } catch {
              return (index, .failure(error))
            }
          }
        }
        return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
      }
      for index in part.indices {
        guard let list = try read[index]?.get() else { preconditionFailure("a read has no answer") }
        lists.append((list.0, list.1))
      }
    }
    return lists
  }
}
