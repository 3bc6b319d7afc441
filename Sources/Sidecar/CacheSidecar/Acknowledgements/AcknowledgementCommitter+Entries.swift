import DeliveryCore
import Keyspace
import Primitives
import SidecarCore

/// Applies the answers of subscribers to entries.
extension AcknowledgementCommitter {
  package struct Settlement: Sendable {
    /// In the order of the acknowledgements.
    package var verdicts: [AcknowledgementRule.Verdict]
    /// In the order of the cursors.
    package var cursors: [TransitionOutcome]
    /// Some of the evictions whose records are gone now. The sweep need not look for them.
    package var removed: SequenceSet
  }

  private static let maxRounds = 16
  /// The rounds in which an acknowledgement waits for entries that refer to its entry. After that, they are left as they
  /// are: subscribers must not stand still because an entry cannot be evicted.
  private static let maxWaitingRounds = 12

  /// Commits acknowledgements. The first one, while others are missing, sets `acknowledged`; the last one removes the
  /// record. The `cursors` transitions (the subscribers' new cursors) commit together with them or after them, each
  /// under its own guard, before this returns. The verdict `stale` means that the entry lives again under the given
  /// generation (nil: it is gone).
  ///
  /// `rosterRevision` is the revision of the directory that says which acknowledgements are the last ones. If
  /// subscribers have been added since, none counts as the last one, and the sweep removes the records later.
  package func settle(
    _ acknowledgements: [Acknowledgement], rosterRevision: Int64, cursors: [Transition]
  ) async throws(SidecarStoreError) -> Settlement {
    var settling = AcknowledgementRounds(
      acknowledgements, rosterRevision: rosterRevision,
      cachesWithReferences: try await cachesWithReferences(among: acknowledgements), layout: context.layout)
    // The cursors go with the first changes that do not depend on other reads. A cursor that has passed an eviction is
    // correct, whatever happens to the eviction.
    var cursors = cursors
    var committed: [TransitionOutcome] = []
    if let removal = settling.removal {
      let companions = settling.isOpen ? [] : cursors
      let (revisions, outcomes) = try await context.store.commit(removing: removal, with: companions)
      context.caches.noteRemoved(settling.noteRemoved(revisions))
      committed = outcomes
      cursors.removeFirst(companions.count)
    }
    for round in 0..<Self.maxRounds {
      if !settling.isOpen, cursors.isEmpty { break }
      committed += try await changeOpen(&settling, with: cursors, waits: round < Self.maxWaitingRounds).cursors
      cursors = []
    }
    guard !settling.isOpen else { throw .unavailable("too many changes of the same entries at the same time") }
    return Settlement(verdicts: settling.verdicts, cursors: committed, removed: settling.removed)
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
      ? try await context.store.readable(names)
      : try await context.store.entriesWithoutMarkers(names)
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
    let times = context.store.knownTimeLeft(living.map(MarkerLease.init))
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

  /// Handles a subscriber's veto: the entry returns to LIVE with generation + 1 and this TTL (nil: the policy's).
  package func keep(
    _ entry: EntryName, sequence: UInt64, ttlMilliseconds: Int64?
  ) async throws(SidecarStoreError) -> KeepOutcome {
    guard let cache = context.caches[entry.cache] else {
      throw .refused("no cache is called \(entry.cache): its policy has been removed, so nothing can be kept in it")
    }
    for _ in 0..<Self.maxRounds {
      let policyNumber = cache.policyNumber
      let stored = try await context.store.readable([entry])[0]
      let plan = try await context.planner(of: cache).planKeep(
        stored, sequence: sequence, ttlMilliseconds: ttlMilliseconds, newLease: context.leaseNumbers.next(),
        hasLivingRefs: try await hasLivingRefs(afterAcknowledgementOf: stored))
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
      batcher.renewRefs(revival.after.refs, of: entry.key, in: cache)
      return .kept
    }
    throw .unavailable("too many changes of the same entry at the same time")
  }

  private func hasLivingRefs(afterAcknowledgementOf stored: StoredEntry) async throws(SidecarStoreError) -> Bool {
    guard let record = stored.record, record.acknowledged, !record.refs.isEmpty else { return false }
    let needed = try await context.store.readable(record.refs.map { EntryName(cache: stored.entry.cache, key: $0) })
    return needed.allSatisfy { $0.record?.state == .live }
  }

  private func finish(_ change: EntryChange, deadline: Int64?, revision: Int64) {
    guard change.after == nil, change.before?.state == .live else {
      return context.caches.note(change, revision: revision)
    }
    context.caches.noteDeparture(change, revision: revision)
    context.caches[change.entry.cache]?.noteRemoved(change, deadline: deadline, revision: revision)
  }

  // MARK: References

  /// The caches of these entries in which any entry refers to another.
  private func cachesWithReferences(
    among acknowledgements: [Acknowledgement]
  ) async throws(SidecarStoreError) -> Set<String> {
    var names: Set<String> = []
    for name in acknowledgements.caches where try await context.store.hasReferences(in: name) { names.insert(name) }
    return names
  }

  /// Sees to it that nothing lives on without what it refers to (`AcknowledgementWalk`).
  ///
  /// Returns the entries whose changes may be committed, with the revisions that `AcknowledgementRounds.admit` needs.
  /// Evicts live entries that refer to the others, or cancels the evictions of the others.
  private func release(_ changes: [EntryChange]) async throws(SidecarStoreError) -> [EntryName: Int64] {
    var walk = AcknowledgementWalk(changes, layout: context.layout)
    while let need = walk.need {
      switch need {
      case .referrers(let names): walk.take(referrers: try await context.store.referrers(of: names))
      case .entries(let names): walk.take(entries: try await context.store.readable(names))
      }
    }
    let verdict = walk.verdict()
    if !verdict.broken.isEmpty { try await decider.cascade(verdict.broken, after: changes.map(\.entry)) }
    // A conflict means that such an entry has just been revived: the next walk finds it.
    if !verdict.endings.isEmpty { _ = try await context.store.commit(verdict.endings) }
    if !walk.staleReferences.isEmpty { _ = try await context.store.commit(walk.staleReferences) }
    if !verdict.needed.isEmpty { await revive(verdict.needed) }
    return verdict.free
  }

  /// What fails is needed again in the next walk.
  private func revive(_ names: [EntryName]) async {
    for (name, entries) in Dictionary(grouping: names, by: \.cache) {
      guard let cache = context.caches[name] else { continue }
      for result in await batcher.perform(entries.map { ($0.key, .touch) }, in: cache, by: .batch) {
        context.metrics.countTouch(result)
      }
    }
  }
}
