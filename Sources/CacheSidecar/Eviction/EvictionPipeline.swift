import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Decides all evictions. It takes into account the entries that refer to the candidates, pins and the emission rate.
/// `ReferrerWalk` has the rules; this type reads for it and commits its verdict.
final class EvictionPipeline: Sendable {
  let context: SidecarContext
  let journal: JournalWriter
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
  /// Two readings of one idle time differ by less, because they come from several clocks.
  private static let idleSpreadMilliseconds: Int64 = 100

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
    var found = entries.allSatisfy(\.isOver) ? entries : entries.filter(\.isOver)
    guard !found.isEmpty, let known = caches[cache] else {
      return try await settle(found, .age, cache, aging(of: cache), areDistinct: areDistinct).lost
    }
    found = try await departures.end(found, of: known)
    // A decision by an older policy must fail, so the rules are read before it.
    let rules = known.rules
    let (aging, heard) = try await hearing.aging(of: known, afresh: afresh)
    try await context.store.date(&found, by: aging)
    let (due, changed) = try await keepUndue(found, known, aging)
    let guards = [heard, .isAt(context.layout.rulesVersion(of: cache), revision: rules.revision)]
    return try await changed
      + settle(keepNeeded(due, cache), .age, cache, aging, areDistinct: areDistinct, guards: guards).lost
  }

  /// Nil for a cache without a policy.
  private func aging(of cache: String) async throws(SidecarStoreError) -> Aging? {
    guard let cache = caches[cache] else { return nil }
    return try await context.aging(of: cache)
  }

  /// Also notes when their leases ended.
  private func read(
    _ names: [EntryName], _ endedAt: [EntryName: Int64], haveEnded: Bool = false
  ) async throws(SidecarStoreError) -> [StoredEntry] {
    var entries = try await read(names, haveEnded: haveEnded)
    for place in entries.indices { entries[place].endedAtMilliseconds = endedAt[entries[place].entry] }
    return entries
  }

  /// Gives another lease to the entries that have time left, because reports were missing or their TTL was raised. Returns
  /// the others, and those that have changed meanwhile.
  func keepUndue(
    _ entries: [StoredEntry], _ cache: SidecarCache, _ aging: Aging
  ) async throws(SidecarStoreError) -> (due: [StoredEntry], changed: [EntryName]) {
    let planner = context.planner(of: cache, at: aging.now)
    var kept: [Int: EntryChange] = [:]
    for place in entries.indices {
      guard let record = entries[place].record, let life = aging.nextLease(of: record, entries[place].entry.key) else {
        continue
      }
      kept[place] = planner.planRest(entries[place], record, life, newLease: FreshLease.pick())
    }
    if kept.isEmpty { return (entries, []) }
    let changes = entries.indices.compactMap { kept[$0] }
    let outcomes = try await context.store.commit(changes.map(Transition.init))
    context.metrics.countHeld(changes.count)
    let changed = zip(changes, outcomes).filter { $1.revision == nil }.map(\.0.entry)
    return (entries.indices.filter { kept[$0] == nil }.map { entries[$0] }, changed)
  }

  /// Holds entries that cannot be decided, so that the others do not wait for them. Such entries change all the time,
  /// or belong to a ring with more referrers than one transaction can guard.
  private func postpone(_ names: [EntryName], _ cache: String) async throws(SidecarStoreError) {
    guard let known = caches[cache] else { throw .unavailable("too many changes of the same entries at the same time") }
    let aging = try await context.aging(of: known)
    let planner = context.planner(of: known, at: aging.now)
    let holds = try await read(names, aging).compactMap { stored -> EntryChange? in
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
      let aging = try await aging(of: cache)
      let found = try await read(names, aging).filter { $0.record?.state == .live }
      for (entry, revision) in try await settle(found, .removal(.deleted), cache, aging).done { done[entry] = revision }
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
        let aging = try await aging(of: cache)
        open = try await settle(read(open, aging), .removal(.cascade), cache, aging).lost
      }
    }
  }

  /// Evicts these entries of one cache to reduce its size, with all entries that refer to them, except pinned ones.
  /// An entry stays if it was used after it was chosen for its idle time. Returns the number of bytes evicted.
  func shrink(
    _ victims: [(key: Bytes, idleMilliseconds: Int64)], _ cache: SidecarCache
  ) async throws(SidecarStoreError) -> Int64 {
    let (aging, now) = (try await context.aging(of: cache), context.clock.monotonicMilliseconds())
    let found = zip(victims, try await read(victims.map { cache.entry($0.key) }, aging)).filter { victim, stored in
      guard let record = stored.record, record.state == .live else { return false }
      let idle = cache.idleMilliseconds(of: record, victim.key, aging, at: now)
      return idle >= victim.idleMilliseconds - Self.idleSpreadMilliseconds
    }
    return try await settle(found.map(\.1), .size, cache.name, aging).bytes
  }
}
