import DequeModule
import Keyspace
import Primitives
import SidecarCore
import Synchronization

/// Takes requests from any thread and carries them out in batches. Requests that arrive while the store is busy form
/// the next batch. Each round reads the unknown entries, plans (`EntryPlanner`), and commits renewals, changes and
/// journal entries in parallel. Requests that lost a race are read and planned again.
package final class RequestBatcher: Sendable {
  private struct State {
    /// The requests that were submitted together stay together, so that a large batch is not copied.
    var queue: Deque<[EntryWork]> = []
    var queuedCount = 0
    var runningCount = 0

    mutating func takeBatch() -> [EntryWork] {
      guard var batch = queue.popFirst() else { return [] }
      while let next = queue.first, batch.count + next.count <= RequestBatcher.maxBatch {
        batch += next
        queue.removeFirst()
      }
      queuedCount -= batch.count
      return batch
    }
  }

  /// The most requests that are submitted together.
  static let maxBatch = 4_096
  /// The number of batches that may be with the store at the same time: enough to fill the log's own batches, and few
  /// enough that requests can gather.
  private static let maxConcurrentBatches = 4
  /// A request that loses this many races in a row fails as "too many changes".
  private static let maxLostRounds = 16

  let context: SidecarContext
  let journal: JournalWriter
  let decider: EvictionDecider
  private let state = Mutex(State())

  init(context: SidecarContext, journal: JournalWriter, decider: EvictionDecider) {
    self.context = context
    self.journal = journal
    self.decider = decider
  }

  /// Requests that wait for a batch.
  package var backlog: Int { state.withLock { $0.queuedCount } }

  /// Returns true when the hit was coalesced; `completion` is then not called. Otherwise `completion` gets the outcome,
  /// on any thread.
  func hit(_ cache: SidecarCache, _ key: Bytes, completion: () -> EntryCompletion) -> Bool {
    context.clock.gate?.wake()
    var works: [EntryWork] = []
    let isCoalesced = admit(
      key, KeyMark(key), to: cache, at: context.clock.monotonicMilliseconds(), into: &works, completion: completion)
    submit(works)
    return isCoalesced
  }

  /// Does the same as `hit`, but appends the work to `works`, and the caller submits it. `sizeBytes` is the blob's size
  /// if the hit includes it.
  func admit(
    _ key: Bytes, _ mark: KeyMark, sizeBytes: Int64? = nil, to cache: SidecarCache, by hook: HookKind = .http,
    at now: Int64, into works: inout [EntryWork], completion: () -> EntryCompletion
  ) -> Bool {
    let policyNumber = cache.policyNumber
    switch cache.admitHit(mark, sizeBytes: sizeBytes, at: now, completion: completion) {
    case .coalesced:
      cache.noteUnwrittenHit(key, mark)
      return true
    case .joined: return false
    case .mustRenew(let known):
      var work = EntryWork(
        cache: cache, key: key, mark: mark, request: sizeBytes.map { .read(sizeBytes: $0) } ?? .hit,
        policyNumber: policyNumber, known: known, hook: hook, completion: nil)
      if let known { work.take(known, at: now) }
      works.append(work)
      return false
    }
  }

  func submit(_ works: [EntryWork]) { submit([works]) }

  /// Batches of at most `maxBatch` requests. They are carried out in this order, as long as no others are submitted.
  func submit(_ batches: [[EntryWork]]) {
    if batches.allSatisfy(\.isEmpty) { return }
    let mustStart = state.withLock { state in
      for batch in batches where !batch.isEmpty {
        state.queue.append(batch)
        state.queuedCount += batch.count
      }
      guard state.runningCount < Self.maxConcurrentBatches else { return false }
      state.runningCount += 1
      return true
    }
    // Callers wait for them, even if background work has submitted the first.
    if mustStart { Task(priority: .medium) { await run() } }
  }

  private func run() async {
    while true {
      let batch = state.withLock { state -> [EntryWork] in
        let batch = state.takeBatch()
        if batch.isEmpty { state.runningCount -= 1 }
        return batch
      }
      if batch.isEmpty { return }
      do {
        try await noteLists(in: batch)
        await process(try await twins(of: batch))
        await process(batch)
      } catch {
        for work in batch { finish(work, .failure(error)) }
      }
    }
  }

  private func noteLists(in batch: [EntryWork]) async throws(SidecarStoreError) {
    var noted: SidecarCache?
    for place in batch.indices where batch[place].cache !== noted && batch[place].request.isAdoption {
      noted = batch[place].cache
      try await FirstList(of: batch[place].cache, context).take(.blobs)
    }
  }

  private func process(_ batch: [EntryWork]) async {
    var open = batch
    var later = LaterRequests()
    var lostRoundCount = 0
    while !open.isEmpty, lostRoundCount < Self.maxLostRounds {
      let plans = await plan(open)
      let lost = await carryOut(plans)
      if !lost.isEmpty { lostRoundCount += 1 }
      open = lost + later.nextRound(after: plans.later)
    }
    while case let rest = later.nextRound(after: []), !rest.isEmpty { open += rest }
    for work in open { finish(work, .failure(.unavailable("too many changes of this entry at the same time"))) }
    await renewNarInfos(ofArchivesIn: batch)
  }

  // MARK: One round

  private struct Renewal {
    var work: EntryWork
    var renewal: EntryRenewal
  }

  /// A class, because a copy of all its fields costs more than one allocation.
  private final class Change: Sendable {
    let work: EntryWork
    let change: EntryChange
    let outcome: EntryOutcome
    let lease: LeaseID
    let terms: LeaseTerms

    init(work: EntryWork, change: EntryChange, outcome: EntryOutcome, lease: LeaseID, terms: LeaseTerms) {
      (self.work, self.change, self.outcome, self.lease, self.terms) = (work, change, outcome, lease, terms)
    }
  }

  private struct Plans {
    var renewals: [Renewal] = []
    var changes: [Change] = []
    /// They are committed apart from the other changes, because the store refuses them at its quota.
    var additions: [Change] = []
    var evictions: [(work: EntryWork, candidate: EvictionCandidate)] = []
    var revivals: [(work: EntryWork, candidate: RevivalCandidate)] = []
    /// They wait for the next round, because an earlier request changes their entry in this one.
    var later: [EntryWork] = []
    var changing = FirstRequests()
  }

  /// Returns the requests that lost a race.
  private func carryOut(_ plans: Plans) async -> [EntryWork] {
    if plans.changes.isEmpty, plans.additions.isEmpty, plans.evictions.isEmpty, plans.revivals.isEmpty {
      return await renew(plans.renewals)
    }
    async let renewals = renew(plans.renewals)
    async let changes = commit(plans.changes, needRoom: false)
    async let additions = commit(plans.additions, needRoom: true)
    async let evictions = evict(plans.evictions)
    async let revivals = revive(plans.revivals)
    return await renewals + changes + additions + evictions + revivals
  }

  private func plan(_ batch: [EntryWork]) async -> Plans {
    var plans = Plans()
    var lookups: [EntryWork] = []
    // With shared leases, a renewal writes the record as well.
    let needsRecords = !context.store.limits.leasesKeepUse
    if batch.indices.allSatisfy({ batch[$0].known == nil }) {
      // Many new keys, probably. Requests are large, so growing arrays of them are expensive.
      lookups = batch
      plans.additions.reserveCapacity(batch.count)
    } else {
      for work in batch {
        guard let known = work.known, !known.hasRefs, !known.isWrittenBehind, !needsRecords else {
          lookups.append(work)
          continue
        }
        plans.renewals.append(Renewal(work: work, renewal: EntryRenewal(known)))
      }
    }
    if lookups.isEmpty { return plans }
    for index in lookups.indices { lookups[index].policyNumber = lookups[index].cache.policyNumber }
    do {
      let entries = try await context.store.readEntries(lookups.indices.map { lookups[$0].entry }, haveEnded: false)
      let times = context.store.knownTimeLeft(entries)
      let (now, steady) = (try await context.now(), context.clock.monotonicMilliseconds())
      // Nearly always, all are of one cache.
      var cache = lookups[0].cache
      var (planner, aging) = (context.planner(of: cache, at: now), cache.aging(at: now).withoutOpenGap)
      for (index, entry) in entries.enumerated() {
        var work = lookups[index]
        if work.cache !== cache {
          cache = work.cache
          (planner, aging) = (context.planner(of: cache, at: now), cache.aging(at: now).withoutOpenGap)
        }
        switch entry {
        case .success(var stored):
          work.age = times[index].flatMap { time in
            stored.record.map { LeaseAge(time, $0, work.key, stored.marker, aging, at: steady) }
          }
          let mayRankAnew: Bool = work.request.isAdoption && stored.record.map(planner.mayRankAnew) == true
          if work.request.latenessMilliseconds != nil || mayRankAnew {
            stored.leaseDeadlineMilliseconds = times[index]?.deadlineMilliseconds ?? stored.marker?.deadlineMilliseconds
            aging.date(&stored)
          }
          plan(work, stored, by: planner, at: steady, into: &plans)
        case .failure(let error) where work.hook == .http: finish(work, .failure(error))
        // The record cannot be decoded. A failure would make the sender repeat its whole batch for ever.
        case .failure: finish(work, .success(work.request.isAdoption ? .known : .unknown))
        }
      }
    } catch {
      for work in lookups { finish(work, .failure(error)) }
    }
    return plans
  }

  private func plan(
    _ given: EntryWork, _ stored: StoredEntry, by planner: EntryPlanner, at now: Int64, into plans: inout Plans
  ) {
    var work = given
    work.known = nil
    work.take(stored.record)
    if stored.record?.sizeBytes ?? 0 > 0 { updateDoubt(of: &work) }
    switch planner.plan(work.request, stored, newLease: context.leaseNumbers.next(), doubtsSize: work.doubtsSize) {
    case .answer(let outcome): finish(work, .success(outcome))
    case .renew(let renewal):
      if work.completion != nil, work.cache.isFresh(work.mark, markerRevision: renewal.markerRevision, at: now) {
        if work.request != .touch { work.cache.countUnrecordedHits(1) }
        work.cache.noteUnwrittenHit(work.key, work.mark)
        finish(work, .success(.coalesced))
      } else {
        plans.renewals.append(Renewal(work: work, renewal: renewal))
      }
    case .change(let change, let outcome, let lease, let terms):
      if plans.changing.first(before: work, at: 0) != nil { return plans.later.append(work) }
      work.take(change.after)
      let planned = Change(work: work, change: change, outcome: outcome, lease: lease, terms: terms)
      if change.needsRoom { plans.additions.append(planned) } else { plans.changes.append(planned) }
    case .evict(let candidate): plans.evictions.append((work, candidate))
    case .revive(let candidate):
      work.take(candidate.after)
      plans.revivals.append((work, candidate))
    }
  }

  /// For an entry that has a size. See `HitCoalescer.doubtSize`.
  private func updateDoubt(of work: inout EntryWork) {
    if work.request.sizeBytes != nil {
      if work.cache.endDoubt(ofSizeOf: work.mark) { work.doubtsSize = true }
    } else if work.request.upload != nil {
      work.cache.doubtSize(of: work.mark)
    }
  }

  private func renew(_ renewals: [Renewal]) async -> [EntryWork] {
    if renewals.isEmpty { return [] }
    let issuedAt = context.clock.monotonicMilliseconds()
    let outcomes: [RenewalOutcome]
    do { outcomes = try await renewEachOnce(renewals) } catch {
      for renewal in renewals { finish(renewal.work, .failure(error)) }
      return []
    }
    var lost: [EntryWork] = []
    var uses = UseCollector()
    // By their places: requests are large, and so expensive to copy.
    var leases = [RenewedLease?](repeating: nil, count: renewals.count)
    for place in renewals.indices {
      switch outcomes[place] {
      case .renewed:
        let lease = renewals[place].renewal.renewed(issuedAtMilliseconds: issuedAt)
        uses.add(renewals[place].work, lease)
        leases[place] = lease
      case .placed(let placement):
        let renewal = renewals[place].renewal
        let lease = RenewedLease(
          renewal.terms, generation: renewal.generation, placement: placement, issuedAtMilliseconds: issuedAt)
        uses.add(renewals[place].work, lease, revision: placement.revision)
        leases[place] = lease
      case .gone:
        // The entry is being evicted, or has another lease: look it up.
        var work = renewals[place].work
        work.known = nil
        lost.append(work)
      }
    }
    uses.report()
    context.metrics.countRenewals(renewals.count - lost.count)
    let now = context.clock.monotonicMilliseconds()
    for case (let place, let lease?) in leases.enumerated() {
      let ahead = place + SidecarCache.prefetchDistance
      if ahead < renewals.count { renewals[ahead].work.cache.prefetch(renewals[ahead].work.mark) }
      finish(renewals[place].work, .success(.renewed), remembering: lease, at: now)
    }
    return lost
  }

  /// A renewal that repeats an earlier one shares its outcome.
  private func renewEachOnce(_ renewals: [Renewal]) async throws(SidecarStoreError) -> [RenewalOutcome] {
    var firsts = FirstRequests()
    var sent: [MarkerRenewal] = []
    sent.reserveCapacity(renewals.count)
    let places = renewals.indices.map { index in
      let first = firsts.first(before: renewals[index].work, at: sent.count)
      if let first, sent[first].renewal == renewals[index].renewal { return first }
      sent.append(MarkerRenewal(entry: renewals[index].work.entry, renewal: renewals[index].renewal))
      return sent.count - 1
    }
    let outcomes = try await context.store.renew(sent)
    return sent.count == renewals.count ? outcomes : places.map { outcomes[$0] }
  }

  private func commit(_ changes: [Change], needRoom: Bool) async -> [EntryWork] {
    if changes.isEmpty { return [] }
    let issuedAt = context.clock.monotonicMilliseconds()
    let outcomes: [TransitionOutcome]
    do {
      outcomes = try await context.store.commit(changes.map(\.change), needRoom: needRoom)
    } catch {
      for change in changes { finish(change.work, .failure(error)) }
      return []
    }
    var lost: [EntryWork] = []
    var uses = UseCollector()
    var leases = [RenewedLease?](repeating: nil, count: changes.count)
    for (place, planned) in changes.enumerated() {
      guard let revision = outcomes[place].revision else {
        lost.append(planned.work)
        continue
      }
      context.caches.note(planned.change, revision: revision)
      let terms = planned.terms
      let lease = RenewedLease(
        EntryLease(id: planned.lease, terms: terms), generation: planned.change.after?.generation ?? 0,
        placement: outcomes[place].placements.first, revision: revision, issuedAtMilliseconds: issuedAt)
      uses.add(planned.work, lease, planned.change, revision: revision)
      // An adopted entry's lease must not be renewed. It is not remembered, so the next hit looks the entry up.
      // Nor is a file that a scan has found: there may be millions, and few get a hit within the window.
      let isFoundByScan = planned.work.hook == .comparison && planned.work.refs.isEmpty
      if terms.idleMilliseconds == 0, !isFoundByScan { leases[place] = lease }
    }
    uses.report()
    let now = context.clock.monotonicMilliseconds()
    for (place, planned) in changes.enumerated() where outcomes[place].revision != nil {
      let ahead = place + SidecarCache.prefetchDistance
      if ahead < changes.count { changes[ahead].work.cache.prefetch(changes[ahead].work.mark) }
      finish(planned.work, .success(planned.outcome), remembering: leases[place], at: now)
    }
    return lost
  }

  /// Evicts the entries and everything that refers to them. Referrers go first.
  private func evict(_ evictions: [(work: EntryWork, candidate: EvictionCandidate)]) async -> [EntryWork] {
    if evictions.isEmpty { return [] }
    let revisions: [EntryName: Int64]
    var causes: [EntryName: EvictionCause] = [:]
    for (work, _) in evictions where causes[work.entry]?.isProgram != true {
      causes[work.entry] = work.hook.isObserver ? .program(work.hook.reporter) : work.cause ?? .caller(nil)
    }
    do { revisions = try await decider.delete(evictions.map(\.work.entry), for: causes) } catch {
      for eviction in evictions { finish(eviction.work, .failure(error)) }
      return []
    }
    var lost: [EntryWork] = []
    for (work, _) in evictions {
      guard let revision = revisions[work.entry] else {
        lost.append(work)
        continue
      }
      work.cache.forget(work.key, revision: revision, at: context.clock.monotonicMilliseconds())
      finish(work, .success(.evictionStarted))
    }
    return lost
  }

  private func revive(_ revivals: [(work: EntryWork, candidate: RevivalCandidate)]) async -> [EntryWork] {
    if revivals.isEmpty { return [] }
    let issuedAt = context.clock.monotonicMilliseconds()
    let revived: [Revival?]
    do { revived = try await journal.revive(revivals.map(\.candidate)) } catch {
      for revival in revivals { finish(revival.work, .failure(error)) }
      return []
    }
    var uses = UseCollector()
    for (revival, done) in zip(revivals, revived) where done != nil {
      uses.add(revival.work, reviving: revival.candidate, at: context.clock.wallMilliseconds())
    }
    uses.report()
    var lost: [EntryWork] = []
    for (revival, done) in zip(revivals, revived) {
      guard let done else {
        lost.append(revival.work)
        continue
      }
      if revival.candidate.isUnread { revival.work.cache.unreadActions.ring() }
      let lease = RenewedLease(revival.candidate, done, issuedAtMilliseconds: issuedAt)
      finish(revival.work, .success(.revived), remembering: revival.candidate.rest == nil ? lease : nil)
    }
    return lost
  }
}
