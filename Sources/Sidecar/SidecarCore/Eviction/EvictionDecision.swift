import Keyspace
import Primitives

/// Answers "may these entries go?" for one cache. It reads nothing itself: `need` says what has to be read next, `take`
/// accepts it, and once nothing is needed any more, `verdict` returns all that has to be committed.
///
/// An entry whose lease is over is evicted unless one of these holds. The first that holds decides.
///
/// 1. Its key belongs to another share. It ends without an eviction.
/// 2. It has time left since its last use, because reports were missing or its TTL was raised (`Aging`).
/// 3. An unread action may need it (`refs=bazel`, `nix`).
/// 4. It is pinned.
/// 5. An entry that stays refers to it (`ReferrerWalk`).
///
/// Against a size limit only pins count, also those of referrers. Nothing counts against a removal.
package struct EvictionDecision: Sendable {
  package enum Need: Hashable, Sendable {
    /// Whether it is known what all actions of the cache refer to.
    case actionsAreRead
    /// Whether any entry of the cache refers to another.
    case hasReferences
    /// Entries must be dated.
    case walk(ReferrerWalk.Need)
  }

  /// The state of a cache that has a policy.
  package struct Basis: Sendable {
    var rules: CacheRules
    package var aging: Aging
    var hearingGuard: Comparison?

    /// `rules` must have been read before `aging`, so that a decision by an older policy fails. `hearingGuard` holds
    /// while no sidecar has reported a gap that `aging` lacks.
    package init(rules: CacheRules, aging: Aging, hearingGuard: Comparison? = nil) {
      self.rules = rules
      self.aging = aging
      self.hearingGuard = hearingGuard
    }
  }

  package struct Verdict: Sendable {
    /// Ends of entries that belong to other shares.
    package var departures: [EntryChange] = []
    /// Leases for the time that entries have left.
    package var rests: [EntryChange] = []
    /// Leases for entries that are pinned or needed.
    package var holds: [EntryChange] = []
    /// Outdated referrer keys, each with the guard under which it may be deleted.
    package var stale: [(key: Bytes, guardedBy: Comparison)] = []
    /// In the order in which they are delivered.
    package var evictions: [EvictionCandidate] = []
    /// The evictions are committed only if all of these hold.
    package var guards: [Comparison] = []
    /// Entries that have to be decided again after the others.
    package var deferred: [EntryName] = []
  }

  private static let minHoldMilliseconds: Int64 = 1_000

  package private(set) var need: Need?
  private let cache: String
  private let purpose: ReferrerWalk.Purpose
  private let basis: Basis?
  private let layout: StoreLayout
  /// The entries that no rule has kept so far. They are read by their places: an entry is large, and so expensive to
  /// copy.
  private var open: [StoredEntry]
  private var departing: [StoredEntry] = []
  private var resting: [(stored: StoredEntry, life: Aging.Life)] = []
  private var needed: [StoredEntry] = []
  private var areActionsRead = true
  private var ignoresReferrers = false
  /// Nil in a cache without references.
  private var walk: ReferrerWalk?

  /// - Parameters:
  ///   - entries: of one cache, each once, dated by the basis. Those that are not live are ignored, and for age those
  ///     whose lease is not over.
  ///   - basis: nil for a cache without a policy, which grants no leases.
  package init(
    _ entries: [StoredEntry], of cache: String, purpose: ReferrerWalk.Purpose, basis: Basis?, layout: StoreLayout
  ) {
    self.cache = cache
    self.purpose = purpose
    self.basis = basis
    self.layout = layout
    var keptPlaces: Set<Int> = []
    for place in entries.indices {
      if purpose == .age ? entries[place].isOver : entries[place].record?.state == .live {
        guard purpose == .age, let basis else { continue }
        if !basis.aging.policy.owns(entries[place].entry.key) {
          departing.append(entries[place])
        } else if let record = entries[place].record,
          let life = basis.aging.nextLease(of: record, entries[place].entry.key)
        {
          resting.append((entries[place], life))
        } else {
          continue
        }
      }
      keptPlaces.insert(place)
    }
    open = keptPlaces.isEmpty ? entries : entries.indices.filter { !keptPlaces.contains($0) }.map { entries[$0] }
    let asksActions =
      purpose == .age && basis?.aging.policy.refs.readsFiles == true && open.contains(where: mayBeNeeded)
    need = open.isEmpty ? nil : asksActions ? .actionsAreRead : .hasReferences
  }

  private func mayBeNeeded(_ stored: StoredEntry) -> Bool {
    basis?.aging.policy.refs.mayBeNeeded(stored.entry.key) ?? false
  }

  private var holdMilliseconds: Int64 { max(basis?.aging.policy.windowMilliseconds ?? 0, Self.minHoldMilliseconds) }

  // MARK: Reads

  package mutating func take(actionsAreRead: Bool) {
    areActionsRead = actionsAreRead
    if !actionsAreRead { (needed, open) = (open.filter(mayBeNeeded), open.filter { !mayBeNeeded($0) }) }
    need = open.isEmpty ? nil : .hasReferences
  }

  /// In place of `take(hasReferences:)`. What refers to the entries then goes when their evictions are acknowledged.
  package mutating func ignoreReferrers() { (ignoresReferrers, need) = (true, nil) }

  package mutating func take(hasReferences: Bool) {
    let rules = basis.map { [cache: $0.rules] } ?? [:]
    if hasReferences { walk = ReferrerWalk(open, purpose: purpose, layout: layout, rules: rules) }
    need = walk?.need.map(Need.walk)
  }

  package mutating func take(referrers: [(keys: [Bytes], revision: Int64)]) {
    walk?.take(referrers: referrers)
    need = walk?.need.map(Need.walk)
  }

  package mutating func take(entries: [StoredEntry]) {
    let staying = entries.reduce(into: [:]) { $0[$1.entry] = timeLeft(ofReferrer: $1) }
    walk?.take(entries: entries, staying: staying)
    need = walk?.need.map(Need.walk)
  }

  package mutating func take(remaining times: [Int64?], of entries: [StoredEntry]) {
    walk?.take(remaining: times, of: entries)
    need = walk?.need.map(Need.walk)
  }

  /// A referrer without a lease of its own would be evicted with what it refers to, unless rule 2 or 3 keeps it.
  private func timeLeft(ofReferrer stored: StoredEntry) -> Int64? {
    guard purpose == .age, let basis, let record = stored.record, stored.marker?.isHold ?? true else { return nil }
    return basis.aging.nextLease(of: record, stored.entry.key)?.remainingMilliseconds
      ?? (!areActionsRead && mayBeNeeded(stored) ? holdMilliseconds : nil)
  }

  // MARK: The verdict

  /// Call this when `need` is nil.
  package func verdict(at wallMilliseconds: Int64, newLease: () -> LeaseID) -> Verdict {
    var judged = walk?.verdict() ?? judgeUnreferred()
    var verdict = Verdict(stale: judged.stale, deferred: judged.deferred)
    swap(&verdict.evictions, &judged.evictions)
    for place in verdict.evictions.indices {
      verdict.evictions[place].decide(at: wallMilliseconds)
    }
    if walk == nil, !ignoresReferrers { verdict.guards.append(.isEmpty(.prefix(layout.referrers(of: cache)))) }
    guard let basis else { return verdict }
    verdict.guards.append(.isAt(layout.rulesVersion(of: cache), revision: basis.rules.revision))
    if let heard = basis.hearingGuard { verdict.guards.append(heard) }
    let planner = EntryPlanner(layout: layout, policy: basis.aging.policy, now: basis.aging.now)
    verdict.departures = departing.compactMap { stored in stored.record.map { planner.removal(of: stored, $0) } }
    verdict.rests = resting.compactMap { stored, life in
      stored.record.map { planner.planRest(stored, $0, life, newLease: newLease()) }
    }
    verdict.holds = (needed.map { ($0, holdMilliseconds) } + judged.holds).compactMap { stored, time in
      stored.record.map { planner.planHold(stored, $0, forMilliseconds: time, newLease: newLease()) }
    }
    verdict.holds += judged.pinned.compactMap { stored in
      stored.record.map { planner.planPinned(stored, $0, newLease: newLease()) }
    }
    return verdict
  }

  /// Without references, only a pin can keep an entry.
  private func judgeUnreferred() -> ReferrerWalk.Verdict {
    var verdict = ReferrerWalk.Verdict()
    verdict.evictions.reserveCapacity(open.count)
    let rules = purpose == .age || purpose == .size ? basis?.rules : nil
    for place in open.indices {
      if rules?.isPinned(open[place].entry.key) ?? false {
        if purpose == .age { verdict.pinned.append(open[place]) }
      } else if let candidate = EvictionCandidate(open[place], reason: purpose.reason, layout) {
        verdict.evictions.append(candidate)
      }
    }
    return verdict
  }
}

extension EvictionCandidate {
  /// Nil if the entry has no record.
  init?(_ stored: StoredEntry, reason: EvictionReason, _ layout: StoreLayout) {
    guard let record = stored.record else { return nil }
    self.init(
      entry: stored.entry, record: record, recordRevision: stored.recordRevision, reason: reason, lease: stored.lease,
      marker: stored.marker, form: stored.form)
    endedAtMilliseconds = stored.endedAtMilliseconds
    if stored.form == .pair, stored.markerRevision != 0 {
      guards.append(.isAt(layout.marker(stored.entry), revision: stored.markerRevision))
    }
  }
}
