import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Takes entries that are due, too many or deleted, reads what `EvictionDecision` needs, and commits its verdict.
/// Entries of caches with an emission rate wait for their turn first.
final class EvictionDecider: Sendable {
  let context: SidecarContext
  let journal: JournalWriter
  let actions: UnreadActions
  let rules: RulesKeeper
  private let hearing: HearingKeeper
  let logger: Logger
  private let queues: EmissionQueues
  private let isBehindNow = Atomic<Bool>(false)

  private static let maxRounds = 16

  init(context: SidecarContext, journal: JournalWriter, rules: RulesKeeper, hearing: HearingKeeper, logger: Logger) {
    self.context = context
    self.journal = journal
    self.rules = rules
    self.hearing = hearing
    self.logger = logger
    actions = UnreadActions(context: context)
    queues = EmissionQueues(context: context)
  }

  // MARK: Age

  /// Whether more entries wait for their eviction than one commit takes, and not because of an emission rate.
  var isBehind: Bool { isBehindNow.load(ordering: .relaxed) }

  /// Empties the queues. The sidecar that is the evictor finds the entries again by a scan.
  func clear() {
    isBehindNow.store(false, ordering: .relaxed)
    queues.clear()
  }

  /// See `DueEntries.Handler`.
  func evict(_ due: DueEntries) async throws(SidecarStoreError) -> [StoredEntry] {
    isBehindNow.store(due.hasMore, ordering: .relaxed)
    var waiting: [StoredEntry] = []
    for (name, var entries) in Self.byCache(due.entries, \.entry) {
      let cache = context.caches[name]
      if let cache, cache.policy.ownEmitRate == nil {
        try await expire(entries, name)
        continue
      }
      // The others may stay, and would be in the way on their leases. Those of a cache that is not served wait
      // for the scan after its return.
      if let cache { try await context.store.date(&entries, by: context.aging(of: cache)) }
      let now = context.clock.monotonicMilliseconds()
      try await ended(entries.map { EndedEntry($0.entry, at: $0.endedAtMilliseconds ?? now) })
      waiting += entries
    }
    return waiting
  }

  /// Evicts entries whose markers have ended, as a watch has told.
  func endedMarkers(_ entries: [EndedEntry]) async throws(SidecarStoreError) {
    isBehindNow.store(entries.count >= context.store.limits.maxEvictions, ordering: .relaxed)
    defer { isBehindNow.store(false, ordering: .relaxed) }
    try await ended(entries)
  }

  /// Takes entries that had no marker when they were last read.
  func ended(_ entries: [EndedEntry]) async throws(SidecarStoreError) {
    for (cache, entries) in Self.byCache(entries, \.entry) {
      if let rate = context.caches[cache]?.policy.ownEmitRate {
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
    for page in entries.parts(of: Limits.maxJournalChunkItems) {
      var endedAt = Dictionary(page.map { ($0.entry, $0.endedAtMilliseconds) }, uniquingKeysWith: min)
      let distinct = page.compactMap { ended in endedAt.removeValue(forKey: ended.entry).map { (ended.entry, $0) } }
      try await expire(read(distinct, haveEnded: true), cache)
    }
  }

  private func read(
    _ ended: [(entry: EntryName, at: Int64?)], haveEnded: Bool = false
  ) async throws(SidecarStoreError) -> [StoredEntry] {
    var entries = try await context.store.readable(ended.map(\.entry), haveEnded: haveEnded)
    for place in entries.indices { entries[place].endedAtMilliseconds = ended[place].at }
    return entries
  }

  /// Evicts at most `Limits.maxJournalChunkItems` entries as they were just read. Those that change meanwhile are read
  /// and decided again.
  private func expire(_ entries: [StoredEntry], _ cache: String) async throws(SidecarStoreError) {
    var open = try await expireOnce(entries, cache, afresh: false)
    if open.isEmpty { return }
    let endedAt = entries.reduce(into: [:]) { $0[$1.entry] = $1.endedAtMilliseconds }
    for _ in 1..<Self.maxRounds where !open.isEmpty {
      try await rules.load()
      open = try await expireOnce(read(open.map { ($0, endedAt[$0]) }), cache, afresh: true)
    }
    if !open.isEmpty { try await postpone(open, cache) }
  }

  /// Returns the entries that have changed meanwhile.
  private func expireOnce(
    _ entries: consuming [StoredEntry], _ name: String, afresh: Bool
  ) async throws(SidecarStoreError) -> [EntryName] {
    guard entries.contains(where: \.isOver) else { return [] }
    // Nobody reports the uses of a cache that is not served, and its pins are not known.
    guard let cache = context.caches[name] else { return [] }
    let rules = cache.rules
    let (aging, heard) = try await hearing.aging(of: cache, afresh: afresh)
    try await context.store.date(&entries, by: aging)
    return try await decide(entries, .age, name, .init(rules: rules, aging: aging, hearingGuard: heard)).lost
  }

  /// Holds entries that cannot be decided, so that the others do not wait for them. Such entries change all the time,
  /// or belong to a ring with more referrers than one transaction can guard.
  private func postpone(_ names: [EntryName], _ cache: String) async throws(SidecarStoreError) {
    guard let known = context.caches[cache] else {
      throw .unavailable("too many changes of the same entries at the same time")
    }
    let aging = try await context.aging(of: known)
    let planner = context.planner(of: known, at: aging.now)
    let holds = try await context.store.readable(names, datedBy: aging).compactMap { stored -> EntryChange? in
      guard let record = stored.record, record.state == .live, stored.marker == nil else { return nil }
      return planner.planHold(
        stored, record, forMilliseconds: ReferrerWalk.holdWhenUndecidedMilliseconds,
        newLease: context.leaseNumbers.next())
    }
    if holds.isEmpty { return }
    known.noteKept(holds, try await context.store.commit(holds.map(Transition.init)))
    context.metrics.countHeld(holds.count)
    logger.warning(
      """
      the eviction of some entries is postponed: they keep changing, or too many of them refer to each other in \
      a cycle
      """,
      metadata: ["cache": "\(cache)", "count": "\(holds.count)", "one": "\(holds[0].entry.key)"])
  }

  // MARK: Removal

  /// Evicts these entries now, with all entries that refer to them. Returns the revision of each eviction. An entry
  /// that is missing from the result has changed in the meantime or did not exist.
  func delete(_ names: [EntryName], for causes: [EntryName: EvictionCause]) async throws(SidecarStoreError)
    -> [EntryName: Int64]
  {
    var done: [EntryName: Int64] = [:]
    for (cache, names) in Self.byCache(names, \.self) {
      for (entry, revision) in try await remove(names, .deleted, cache, causes: causes).done {
        done[entry] = revision
      }
    }
    return done
  }

  /// Evicts those of these entries that are live, because something that they refer to is gone. Entries that refer to them
  /// go, too.
  func cascade(_ names: [EntryName], after gone: [EntryName] = []) async throws(SidecarStoreError) {
    for (cache, var open) in Self.byCache(names, \.self) {
      for round in 0..<Self.maxRounds where !open.isEmpty {
        if round > 0 { try await rules.load() }
        open = try await remove(open, .cascade, cache, after: gone).lost
      }
    }
  }

  private func remove(
    _ names: [EntryName], _ reason: EvictionReason, _ name: String, causes: [EntryName: EvictionCause] = [:],
    after gone: [EntryName] = []
  ) async throws(SidecarStoreError) -> Outcome {
    var basis: EvictionDecision.Basis?
    if let cache = context.caches[name] { basis = .init(rules: cache.rules, aging: try await context.aging(of: cache)) }
    var seen: Set<EntryName> = []
    let entries = try await context.store.readable(names.filter { seen.insert($0).inserted }, datedBy: basis?.aging)
    return try await decide(entries, .removal(reason), name, basis, causes: causes, after: gone)
  }

  /// Evicts these entries of one cache to reduce its size, with all entries that refer to them, except pinned ones.
  func shrink(
    _ entries: [StoredEntry], _ basis: EvictionDecision.Basis, _ cache: SidecarCache, for limit: EvictionCause?
  ) async throws(SidecarStoreError) -> Outcome {
    try await decide(entries, .size, cache.name, basis, limit: limit)
  }

  /// Groups elements by the cache of their entries. Nearly always there is only one.
  private static func byCache<Element>(_ elements: [Element], _ name: (Element) -> EntryName) -> [(String, [Element])] {
    guard let first = elements.first.map({ name($0).cache }) else { return [] }
    if elements.allSatisfy({ name($0).cache == first }) { return [(first, elements)] }
    return Dictionary(grouping: elements) { name($0).cache }.sorted { $0.key < $1.key }
  }
}
