import Keyspace
import Primitives
import SidecarCore

/// Reads for `ReferrerWalk`, and commits its verdict.
extension EvictionPipeline {
  private static let maxConcurrentReads = 64

  struct Outcome {
    var done: [(entry: EntryName, revision: Int64)] = []
    var bytes: Int64 = 0
    var lost: [EntryName] = []
  }

  /// The entries must be dated by `aging`.
  func settle(
    _ entries: [StoredEntry], _ purpose: ReferrerWalk.Purpose, _ cache: String, _ aging: Aging?,
    areDistinct: Bool = false, guards given: [Comparison] = []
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
    let storesUse = context.storesUse
    var verdict: ReferrerWalk.Verdict
    if areUnreferred, areDistinct {
      verdict = ReferrerWalk.verdict(onUnreferred: entries, purpose: purpose, layout: context.layout, rules: known)
    } else {
      var walk = ReferrerWalk(entries, purpose: purpose, layout: context.layout, rules: known, storesUse: storesUse)
      if areUnreferred { walk.skipReferrers() }
      while let need = walk.need { try await fill(&walk, need, purpose, cache, aging) }
      verdict = walk.verdict()
    }
    try await keep(verdict, cache, aging)
    var candidates: [EvictionCandidate] = []
    swap(&candidates, &verdict.evictions)
    if purpose != .age, let aging { try await addDeadlines(to: &candidates, aging.withoutOpenGap) }
    let decidedAt = context.clock.wallMilliseconds()
    for place in candidates.indices { candidates[place].decide(at: decidedAt, storesUse: storesUse) }
    let revisions = try await journal.evict(candidates, guards: guards)
    return outcome(of: candidates, revisions, cache, deferred: verdict.deferred)
  }

  private func addDeadlines(to candidates: inout [EvictionCandidate], _ aging: Aging) async throws(SidecarStoreError) {
    let times = try await context.store.timeLeft(candidates.map { MarkerLease(marker: $0.marker, lease: $0.lease) })
    let now = context.clock.monotonicMilliseconds()
    for (place, time) in times.enumerated() {
      guard let lease = time?.remainingMilliseconds else { continue }
      candidates[place].deadlineMilliseconds =
        now + aging.remainingMilliseconds(of: candidates[place].record, candidates[place].entry.key, lease: lease)
    }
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

  private func fill(
    _ walk: inout ReferrerWalk, _ need: ReferrerWalk.Need, _ purpose: ReferrerWalk.Purpose, _ cache: String,
    _ aging: Aging?
  ) async throws(SidecarStoreError) {
    switch need {
    case .referrers(let names): walk.take(referrers: try await referrers(of: names))
    case .entries(let names):
      var entries = try await read(names, aging)
      // A referrer whose lease is over would be evicted with the others, although it may have time left.
      if purpose == .age, let aging, let known = caches[cache], case let over = entries.filter(\.isOver),
        try await keepUndue(over, known, aging).due.count < over.count
      {
        entries = try await read(names, aging)
      }
      walk.take(entries: entries)
    case .remaining(let entries):
      let times = try await context.store.timeLeft(entries.map { MarkerLease(marker: $0.marker, lease: $0.lease) })
      walk.take(remaining: times.map { $0?.remainingMilliseconds }, of: entries)
    }
  }

  /// Grants leases to the entries that stay. A conflict means that a hit has renewed the entry.
  private func keep(_ verdict: ReferrerWalk.Verdict, _ cache: String, _ aging: Aging?) async throws(SidecarStoreError) {
    var changes: [EntryChange] = []
    if let known = caches[cache], let aging {
      let planner = context.planner(of: known, at: aging.now)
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

  /// Reads entries and dates them.
  func read(_ names: [EntryName], _ aging: Aging?) async throws(SidecarStoreError) -> [StoredEntry] {
    var entries = try await read(names)
    if let aging { try await context.store.date(&entries, by: aging) }
    return entries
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
