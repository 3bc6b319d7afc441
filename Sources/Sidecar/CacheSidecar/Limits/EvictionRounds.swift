import HostSupport
import Primitives
import SidecarCore
import SpaceRule
import Synchronization

/// Evicts for one `SpaceGoal` at a time. It takes the victims from the caches' orders, and checks each when its turn comes.
final class EvictionRounds: Sendable {
  struct Outcome {
    /// By cache. A cache without victims is left out.
    var evicted: [String: EntryAmount] = [:]
    var sequences = SequenceSet()
    /// The round's last plan; nil if it has to wait for a walk.
    var plan: SpaceSelection.Plan?
    /// A later round has to go on.
    var isUnfinished = false

    var total: EntryAmount { evicted.values.reduce(into: EntryAmount(), +=) }
  }

  /// What has become of some victims.
  private struct Tally {
    /// In the unit of `Victim.sizeBytes`.
    var freedBytes: Int64 = 0
    var evictedCount: Int64 = 0
    var unsizedCount = 0
    var stayedCount = 0
  }

  static let pageEntries = 500
  /// The other limits get their turn after so many.
  private static let maxVictims = 20_000
  /// Victims that stay leave their places to others this often.
  private static let maxPasses = 8

  private let context: SidecarContext
  private let decider: EvictionDecider
  private let orders: IdleOrders
  private let counts: CacheCounts
  /// The victims of each cache with an `emit-rate` in the present second.
  private let emitted = Mutex<[String: (sinceMilliseconds: Int64, count: Int64)]>([:])

  init(decider: EvictionDecider, orders: IdleOrders, counts: CacheCounts) {
    context = decider.context
    self.decider = decider
    self.orders = orders
    self.counts = counts
  }

  func evict(for given: SpaceGoal) async throws(SidecarStoreError) -> Outcome {
    var goal = given
    let caches = goal.caches.compactMap { context.caches[$0] }
    var outcome = Outcome(isUnfinished: true)
    var elsewhere: [String: CoalescedHits] = [:]
    for _ in 0..<Self.maxPasses {
      guard let plan = plan(for: goal, in: caches) else { break }
      outcome.plan = plan
      let victims = withinEmitRates(plan.victims)
      let tally = try await evict(victims, upTo: goal.rest(of: plan), for: goal, &elsewhere, into: &outcome)
      goal.note(freed: tally.freedBytes, unsizedCount: tally.unsizedCount)
      guard victims.count == plan.victims.count else { break }
      if tally.stayedCount > 0 {
        if tally.stayedCount > tally.evictedCount {
          for cache in caches { try await dropUsedFront(of: cache, &elsewhere) }
        }
        continue
      }
      outcome.isUnfinished = goOn(after: plan, for: goal)
      break
    }
    if outcome.plan != nil { for cache in caches { orders.endRound(of: cache) } }
    return outcome
  }

  private func plan(for goal: SpaceGoal, in caches: [SidecarCache]) -> SpaceSelection.Plan? {
    let now = context.clock.monotonicMilliseconds()
    let sources = caches.compactMap { cache -> SpaceGoal.Source? in
      guard let order = orders.order(of: cache, for: goal) else { return nil }
      var source = SpaceGoal.Source(order, rules: cache.rules, usage: cache.usage)
      source.doubtfulBytes = cache.limitNews.withLock { $0.kept.doubtfulBytes(at: now) }
      return source
    }
    return sources.count == caches.count ? goal.plan(from: sources, mostVictims: Self.maxVictims, at: orders.now) : nil
  }

  /// Returns whether further entries have to go.
  private func goOn(after plan: SpaceSelection.Plan, for goal: SpaceGoal) -> Bool {
    switch plan.shortfall {
    case nil: return false
    case .round: context.limitsAreDue.ring()
    case .order(let name): if let cache = context.caches[name] { orders.ask(for: goal.need(of: name), of: cache) }
    }
    return true
  }

  private func withinEmitRates(_ victims: [SpaceSelection.Victim]) -> [SpaceSelection.Victim] {
    let now = context.clock.monotonicMilliseconds()
    let rates = context.caches.all.compactMapValues(\.policy.ownEmitRate)
    guard !rates.isEmpty else { return victims }
    return emitted.withLock { emitted in
      emitted = emitted.filter { now - $0.value.sinceMilliseconds < SidecarClock.tickMilliseconds }
      return victims.filter { victim in
        guard let rate = rates[victim.cache] else { return true }
        guard emitted[victim.cache]?.count ?? 0 < rate else { return false }
        emitted[victim.cache, default: (now, 0)].count += 1
        return true
      }
    }
  }

  // MARK: Victims

  /// Referrers that are evicted with the victims count too, so the last victims may not be needed.
  private func evict(
    _ victims: [SpaceSelection.Victim], upTo bytes: Int64, for goal: SpaceGoal,
    _ elsewhere: inout [String: CoalescedHits],
    into outcome: inout Outcome
  ) async throws(SidecarStoreError) -> Tally {
    let planned = context.clock.monotonicMilliseconds()
    var tally = Tally()
    var rest = victims[...]
    while !rest.isEmpty, tally.freedBytes < bytes {
      var pageBytes = tally.freedBytes
      let page = rest.prefix(Self.pageEntries).prefix { victim in
        defer { pageBytes &+= victim.sizeBytes }
        return pageBytes < bytes
      }
      rest = rest.dropFirst(page.count)
      for cache in goal.caches.compactMap({ context.caches[$0] }) {
        let own = page.filter { $0.cache == cache.name }
        guard !own.isEmpty else { continue }
        let check = try await check(own, of: cache, plannedAt: planned, &elsewhere)
        cache.limitNews.withLock { $0.kept.noteAsked(check.unused.lazy.map(\.entry.key), at: planned) }
        let done = try await decider.shrink(
          check.unused, check.basis, cache, for: EvictionCause(goal.limit, of: cache.policy))
        note(done, of: own, in: cache, for: goal, into: &tally, &outcome)
      }
    }
    return tally
  }

  private func note(
    _ done: EvictionDecider.Outcome, of victims: [SpaceSelection.Victim], in cache: SidecarCache, for goal: SpaceGoal,
    into tally: inout Tally, _ outcome: inout Outcome
  ) {
    let keys = Set(done.done.map(\.entry.key))
    let gone = victims.filter { keys.contains($0.key) }
    orders.remove(victims, stayed: Self.amount(of: victims) - Self.amount(of: gone), from: cache)
    if let revision = done.done.map(\.revision).max() { counts.noteEviction(in: cache, revision: revision) }
    if let idle = gone.map(\.idleMilliseconds).max() {
      cache.noteVictims(usedAt: context.clock.monotonicMilliseconds() - idle)
    }
    let evicted = EntryAmount(entries: Int64(done.done.count), bytes: done.bytes)
    outcome.evicted[cache.name, default: EntryAmount()] += evicted
    for range in done.sequences.ranges { outcome.sequences.insert(range) }
    tally.evictedCount += evicted.entries
    tally.stayedCount += victims.count - gone.count
    tally.unsizedCount += gone.count { $0.sizeBytes == 0 }
    guard !goal.countsEntries else {
      tally.freedBytes += evicted.entries
      return
    }
    // The result is a sum of lengths, and the limits of a folder count blocks.
    let extraBytes = gone.reduce(0) { $0 &+ $1.sizeBytes &- $1.lengthBytes }
    cache.janitor?.usage.withLock { $0.extraBytes &-= extraBytes }
    tally.freedBytes &+= evicted.bytes &+ extraBytes
  }

  private static func amount(of victims: [SpaceSelection.Victim]) -> EntryAmount {
    EntryAmount(entries: Int64(victims.count), bytes: victims.reduce(0) { $0 &+ $1.lengthBytes })
  }

  /// The front of an old order may have expired, or another sidecar may have evicted it.
  private func dropUsedFront(of cache: SidecarCache, _ elsewhere: inout [String: CoalescedHits])
    async throws(SidecarStoreError)
  {
    for _ in 0..<Self.maxVictims / Self.pageEntries {
      let front = orders.front(Self.pageEntries, of: cache)
      guard !front.isEmpty else { return }
      let check = try await check(front, of: cache, plannedAt: context.clock.monotonicMilliseconds(), &elsewhere)
      let unused = Set(check.unused.map(\.entry.key))
      orders.remove(front.filter { !unused.contains($0.key) }, stayed: EntryAmount(), from: cache)
      if 2 * unused.count >= front.count { return }
    }
  }

  private func check(
    _ victims: [SpaceSelection.Victim], of cache: SidecarCache, plannedAt: Int64,
    _ elsewhere: inout [String: CoalescedHits]
  ) async throws(SidecarStoreError) -> VictimCheck {
    if elsewhere[cache.name] == nil, VictimCheck.mayHaveCoalescedHits(victims, in: cache) {
      elsewhere[cache.name] = await context.hits(elsewhereIn: cache)
    }
    return try await VictimCheck(
      victims, of: cache, plannedAt: plannedAt, elsewhere: elsewhere[cache.name] ?? CoalescedHits(), context)
  }
}
