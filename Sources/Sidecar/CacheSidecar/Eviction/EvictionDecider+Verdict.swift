import Keyspace
import Logging
import Primitives
import SidecarCore

/// Reads for `EvictionDecision`, and commits its verdict.
extension EvictionDecider {
  struct Outcome {
    var done: [(entry: EntryName, revision: Int64)] = []
    var bytes: Int64 = 0
    /// See `JournalWriter.Appended`.
    var sequences = SequenceSet()
    /// Entries that have to be read and decided again.
    var lost: [EntryName] = []
  }

  /// - Parameter causes: who has deleted each entry.
  /// - Parameter limit: the cause of the evictions for space.
  /// - Parameter gone: the entries whose deletion has caused this decision.
  func decide(
    _ entries: [StoredEntry], _ purpose: ReferrerWalk.Purpose, _ cache: String, _ basis: EvictionDecision.Basis?,
    causes: [EntryName: EvictionCause] = [:], limit: EvictionCause? = nil, after gone: [EntryName] = []
  ) async throws(SidecarStoreError) -> Outcome {
    let store = context.store
    let isReported = causes.values.contains(where: \.isProgram)
    var decision = EvictionDecision(entries, of: cache, purpose: purpose, basis: basis, layout: context.layout)
    while let need = decision.need {
      switch need {
      case .actionsAreRead: decision.take(actionsAreRead: try await actions.areRead(in: cache))
      // The report may be wrong, and no veto takes back a cascade.
      case .hasReferences where isReported && rules.hasSubscribers(of: cache): decision.ignoreReferrers()
      case .hasReferences: decision.take(hasReferences: try await store.hasReferences(in: cache))
      case .walk(.referrers(let names)): decision.take(referrers: try await store.referrers(of: names))
      case .walk(.entries(let names)): decision.take(entries: try await store.readable(names, datedBy: basis?.aging))
      case .walk(.remaining(let entries)):
        let times = try await store.timeLeft(entries.map(MarkerLease.init))
        decision.take(remaining: times.map { $0?.remainingMilliseconds }, of: entries)
      }
    }
    var verdict = decision.verdict(at: context.clock.wallMilliseconds(), newLease: context.leaseNumbers.next)
    for place in verdict.evictions.indices where purpose != .age {
      switch verdict.evictions[place].reason {
      case .deleted: verdict.evictions[place].cause = causes[verdict.evictions[place].entry]
      case .size: verdict.evictions[place].cause = limit
      case .expired, .cascade: break
      }
    }
    let changed = try await keep(verdict, cache)
    if purpose != .age, let aging = basis?.aging {
      try await addDeadlines(to: &verdict.evictions, aging.withoutOpenGap)
    }
    let appended = try await journal.evict(verdict.evictions, guards: verdict.guards)
    let revisions = appended.revisions
    if purpose != .age { noteCascades(among: verdict.evictions, revisions, after: gone, in: cache) }
    var outcome = outcome(of: verdict.evictions, revisions, cache, deferred: changed + verdict.deferred)
    outcome.sequences = appended.sequences
    return outcome
  }

  private func noteCascades(
    among evictions: [EvictionCandidate], _ revisions: [Int64?], after gone: [EntryName], in cache: String
  ) {
    guard evictions.contains(where: { $0.reason == .cascade }) else { return }
    let committed = zip(evictions, revisions).filter { $1 != nil }.map(\.0)
    let reasons = EarlyEnds.reasons(among: committed, after: Set(gone.filter { $0.cache == cache }.map(\.key)))
    context.caches[cache]?.earlyEnds.withLock { ends in for one in reasons { ends.note(one.key, because: one.text) } }
    // A limit on space has its own line.
    guard let last = reasons.last, !committed.contains(where: { $0.reason == .size }) else { return }
    logger.log(
      level: gone.isEmpty ? .info : .warning,
      "entries are evicted, because an entry that they refer to was deleted",
      metadata: ["cache": "\(cache)", "count": "\(reasons.count)", "one": "\(last.key)", "reason": "\(last.text)"])
  }

  /// Commits all of the verdict but its evictions. Returns the entries with time left that have changed meanwhile. For
  /// the others, a conflict means that a hit has renewed the entry.
  private func keep(_ verdict: EvictionDecision.Verdict, _ name: String) async throws(SidecarStoreError) -> [EntryName]
  {
    var transitions = (verdict.holds + verdict.rests + verdict.departures).map(Transition.init)
    transitions += verdict.stale.map {
      Transition(comparisons: [$0.guardedBy], operations: [.delete(DeleteRequest(.single($0.key)))])
    }
    if transitions.isEmpty { return [] }
    let outcomes = try await context.store.commit(transitions)
    let leaseCount = verdict.holds.count + verdict.rests.count
    context.caches[name]?.noteKept(verdict.holds, outcomes)
    context.metrics.countHeld(leaseCount)
    for (change, outcome) in zip(verdict.departures, outcomes.dropFirst(leaseCount)) {
      if let revision = outcome.revision { context.caches.noteDeparture(change, revision: revision) }
    }
    return zip(verdict.rests, outcomes.dropFirst(verdict.holds.count)).filter { $1.revision == nil }.map(\.0.entry)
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
        context.caches[cache]?.forget(entry.key, revision: revision, at: context.clock.monotonicMilliseconds())
      }
    }
    return outcome
  }
}
