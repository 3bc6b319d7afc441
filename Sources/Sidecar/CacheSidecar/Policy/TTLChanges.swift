import DeliveryCore
import InsightCore
import Keyspace
import Logging
import Primitives
import SidecarCore

/// Brings a changed TTL or a new pin to the entries that exist. Live entries need nothing for a longer one: the evictor applies it when
/// their leases end (`Aging`).
package struct TTLChanges: Sendable {
  /// What a shorter TTL does to the live entries.
  package struct Effect: Sendable {
    /// The entries that have a longer TTL.
    package var shortened = EntryAmount()
    /// The entries among them that are due at once, unless others refer to them.
    package var due = EntryAmount()
    /// The most time that one of them has left. Only a preview measures it.
    package var longestRemainingMilliseconds: Int64 = 0
    /// The entries that only a rule of the former policy has pinned. Only a preview counts them.
    package var unpinned = EntryAmount()
  }

  private static let pageEntries = 500
  private static let maxRounds = 4
  /// The time for other sidecars to learn of a policy. Until then they renew leases of the former length.
  private static let spreadMilliseconds: Int64 = 1_000

  let context: SidecarContext
  let journal: JournalWriter
  let hearing: HearingKeeper
  let logger: Logger

  // MARK: A longer TTL, or a pin

  /// Cancels the evictions that no subscriber has carried out and that the present TTLs and rules would not have caused.
  /// Does nothing if these are the ones of the last call.
  func takeBack(in cache: SidecarCache) async throws(SidecarStoreError) {
    let (key, ttls) = (context.layout.checkedTTLs(of: cache.name), Bytes(cache.policy.ttlsText))
    if try await context.store.get([key])[0]?.value == ttls { return }
    var count = 0
    try await journal.forEachPageOfEvictions(in: cache.name) { names async throws(SidecarStoreError) in
      count += try await takeBack(names, in: cache)
    }
    _ = try await context.store.commit([Transition(operations: [.put(PutRequest(key, ttls))])])
    guard count > 0 else { return }
    logger.info(
      "a longer TTL or a pin has cancelled evictions", metadata: ["cache": "\(cache.name)", "entries": "\(count)"])
  }

  /// Cancels the evictions of the entries that this pin covers, except cascades. The cache must have the pin.
  /// Only a new pin vetoes a request to evict: a job that repeats its pin must not bring a bad blob back.
  package func takeBack(coveredBy pin: Pin, isNew: Bool, in cache: SidecarCache) async throws(SidecarStoreError) {
    func rescue(_ names: [EntryName]) async throws(SidecarStoreError) {
      if names.isEmpty { return }
      if isNew { try await vetoRequests(toEvict: names, in: cache) }
      _ = try await takeBack(names, in: cache)
    }
    switch pin {
    case .key(let key): try await rescue([key, KeyEncoding.twin(of: key)].compactMap { $0.map(cache.entry) })
    case .prefix:
      var pins = PinBook()
      pins.insert(pin)
      try await journal.forEachPageOfEvictions(in: cache.name) { names async throws(SidecarStoreError) in
        try await rescue(names.filter { pins.contains($0.key) })
      }
    }
  }

  /// A pin comes after these requests, so it has the last word.
  private func vetoRequests(toEvict names: [EntryName], in cache: SidecarCache) async throws(SidecarStoreError) {
    var open = Set(names).sorted { $0.key < $1.key }
    for _ in 0..<Self.maxRounds where !open.isEmpty {
      let entries = try await context.store.readable(open)
      let planner = try await context.planner(of: cache)
      var revivals: [RevivalCandidate] = []
      for stored in entries {
        guard let sequence = try await openRequest(toEvict: stored) else { continue }
        let plan = planner.planKeep(
          stored, sequence: sequence, ttlMilliseconds: nil, newLease: context.leaseNumbers.next())
        if case .revive(let candidate) = plan { revivals.append(candidate) }
      }
      open = zip(revivals, try await journal.revive(revivals)).filter { $1 == nil }.map(\.0.entry)
      let vetoes = entries.compactMap(planner.planVeto)
      if vetoes.isEmpty { continue }
      let outcomes = try await context.store.commit(vetoes.map(Transition.init))
      open += zip(vetoes, outcomes).filter { $1.revision == nil }.map(\.0.entry)
    }
    guard open.isEmpty else { throw .unavailable("too many changes of the pinned entries at the same time") }
  }

  /// The sequence number of an eviction on request whose blob is not known to be deleted.
  private func openRequest(toEvict stored: StoredEntry) async throws(SidecarStoreError) -> UInt64? {
    guard let record = stored.record, case .evicting(let sequence, .deleted) = record.state, record.canBeRevived else {
      return nil
    }
    if sequence > journal.head { try await journal.catchUp() }
    let item = try await journal.items(from: sequence, limit: 1).first { $0.sequence == sequence }?.item
    return item.flatMap(DeletionOrder.init(cancelOf:)) == nil ? nil : sequence
  }

  /// What an entry refers to comes back with it. If that has no time left of its own, the evictor holds it.
  private func takeBack(_ names: [EntryName], in cache: SidecarCache) async throws(SidecarStoreError) -> Int {
    var (open, areReferred, count) = (names, false, 0)
    while !open.isEmpty {
      let aging = try await hearing.aging(of: cache, afresh: false).aging
      let planner = context.planner(of: cache, at: aging.now)
      let rules = cache.rules
      let distinct = Set(open).sorted { $0.key < $1.key }
      let candidates = try await context.store.readable(distinct, datedBy: aging).compactMap {
        stored -> RevivalCandidate? in
        guard let record = stored.record else { return nil }
        let life = aging.life(
          of: record, stored.entry.key, ttlMilliseconds: aging.ttlMilliseconds(of: record, stored.entry.key))
        let hasTime = life.ttlMilliseconds > record.ttlMilliseconds && life.remainingMilliseconds > 0
        let hasExpiredEarly = if case .evicting(_, .expired) = record.state { hasTime } else { false }
        let isWanted = hasExpiredEarly || areReferred || rules.isPinned(stored.entry.key)
        return isWanted ? planner.planTakeBack(stored, life, newLease: context.leaseNumbers.next()) : nil
      }
      // One that has changed meanwhile was used or deleted.
      let revived = zip(candidates, try await journal.revive(candidates)).filter { $1 != nil }.map(\.0)
      count += revived.count
      (open, areReferred) = (revived.flatMap(\.after.refs).map(cache.entry), true)
    }
    return count
  }

  // MARK: A shorter TTL

  /// What `shorten` would do under this policy.
  package func preview(_ policy: CachePolicy, of cache: SidecarCache) async throws(SidecarStoreError) -> Effect {
    let present = try await context.aging(of: cache)
    var (wanted, rules, effect) = (present, cache.rules, Effect())
    (wanted.policy, rules.policy) = (policy, policy)
    let presentRules = cache.rules
    try await context.walk(cache, present, isPatient: true) { entry in
      if presentRules.isPinned(entry.key), !rules.isPinned(entry.key) { effect.unpinned.add(entry.record) }
      guard let life = wanted.shorterLife(of: entry.record, entry.key) else { return }
      effect.add(entry.record, isDue: life.remainingMilliseconds <= 0 && !entry.isHeld && !rules.isPinned(entry.key))
      effect.longestRemainingMilliseconds = max(effect.longestRemainingMilliseconds, life.remainingMilliseconds)
    }
    return effect
  }

  /// Gives the policy's TTL to all entries that have a longer one, counted from their last use.
  func shorten(in cache: SidecarCache) async throws(SidecarStoreError) -> Effect {
    if hearing.account(of: cache).hasCompany {
      do { try await context.clock.sleep(Self.spreadMilliseconds) } catch {
        throw .unavailable("the request has ended")
      }
    }
    defer { cache.insight.update { book, _ in book.noteMovedDeadlines() } }
    var effect = Effect()
    let limit = Int(context.store.limits.maxWalkPage)
    var pages = StorePages(
      .prefix(context.layout.records(of: cache.name)), of: context.store, limit: limit, keysOnly: true)
    let clock = context.clock
    while let records = try await clock.repeating({ () async throws(SidecarStoreError) in try await pages.next() }) {
      for part in records.compactMap({ context.layout.entry(of: $0.key) }).parts(of: Self.pageEntries) {
        var open = Array(part)
        for _ in 0..<Self.maxRounds where !open.isEmpty {
          open = try await clock.repeating { () async throws(SidecarStoreError) in
            try await shorten(open, in: cache, &effect)
          }
        }
      }
    }
    return effect
  }

  /// Returns the entries that have changed meanwhile.
  private func shorten(
    _ names: [EntryName], in cache: SidecarCache, _ effect: inout Effect
  ) async throws(SidecarStoreError) -> [EntryName] {
    let (aging, rules) = (try await hearing.aging(of: cache, afresh: false).aging, cache.rules)
    let planner = context.planner(of: cache, at: aging.now)
    var planned: [(change: EntryChange, isDue: Bool)] = []
    var holds: [EntryChange] = []
    for stored in try await context.store.readable(names, datedBy: aging) {
      guard let record = stored.record else { continue }
      guard let life = aging.shorterLife(of: record, stored.entry.key) else {
        // What holds it may have less time now.
        if stored.marker?.isHold == true {
          holds.append(planner.planHold(stored, record, forMilliseconds: 1, newLease: context.leaseNumbers.next()))
        }
        continue
      }
      let isDue = life.remainingMilliseconds <= 0 && stored.marker?.isHold != true && !rules.isPinned(stored.entry.key)
      planned.append((planner.planRest(stored, record, life, newLease: context.leaseNumbers.next()), isDue))
    }
    if planned.isEmpty, holds.isEmpty { return [] }
    var changed: [EntryName] = []
    let outcomes = try await context.store.commit(planned.map(\.change) + holds, inBackground: true)
    for ((change, isDue), outcome) in zip(planned, outcomes) {
      guard outcome.revision != nil, let record = change.after else {
        changed.append(change.entry)
        continue
      }
      effect.add(record, isDue: isDue)
    }
    return changed
  }
}

extension TTLChanges.Effect {
  fileprivate mutating func add(_ record: EntryRecord, isDue: Bool) {
    shortened.add(record)
    if isDue { due.add(record) }
  }
}
