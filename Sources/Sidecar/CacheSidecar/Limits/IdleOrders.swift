import HostSupport
import Primitives
import SidecarCore
import Synchronization

/// Has the `IdleOrder` of each cache with a limit, and makes the next one in the background before it runs out.
final class IdleOrders: Sendable {
  private struct State {
    var order: IdleOrder?
    /// Nil while no walk is asked for.
    var need: IdleOrder.Need?
    /// Nil while no walk is under way, or if it has missed some.
    var arrivalsOfWalk: [IdleOrder.Arrival]?
    var isWalking = false
    /// A round has waited for the walk after a change of the pins.
    var hasWaitedForPins = false
    /// The order has just been made, or a round has asked for it since the last look.
    var isAwaited = false
    var last: Walk?
  }

  private struct Walk {
    let endMilliseconds: Int64
    let tookMilliseconds: Int64
    let totals: CacheTotals
    let pinned: EntryAmount
    /// The next walk can find only entries that came or changed since.
    let needsRest: Bool
  }

  /// The rest after a walk, as a multiple of the time that it took.
  private static let restFactor: Int64 = 4
  /// The same for the count of a folder's blocks.
  private static let recountFactor: Int64 = 20
  private static let minRecountMilliseconds: Int64 = 10_000

  private let context: SidecarContext
  private let counts: CacheCounts
  private let states = Mutex<[String: State]>([:])
  private let wanted = Bell()

  init(context: SidecarContext, counts: CacheCounts) {
    self.context = context
    self.counts = counts
  }

  var now: IdleOrder.Moment {
    IdleOrder.Moment(steady: context.clock.monotonicMilliseconds(), wall: context.clock.wallMilliseconds())
  }

  /// Takes the caches that have a limit now, and brings their orders up to date.
  func keep(_ names: Set<String>) {
    for cache in context.caches.values {
      guard names.contains(cache.name) else {
        guard states.withLock({ $0.removeValue(forKey: cache.name) }) != nil else { continue }
        cache.limitNews.withLock { $0.stopCollecting() }
        continue
      }
      states.withLock { states in
        var state = states.removeValue(forKey: cache.name) ?? State()
        update(&state, of: cache)
        if !exchange(&state.isAwaited, with: false) { age(&state, of: cache) }
        states[cache.name] = state
      }
    }
  }

  /// What a folder's entries take, and which of them are held, changes without a change of their records. So its order serves
  /// one round.
  private func age(_ state: inout State, of cache: SidecarCache) {
    if cache.janitor == nil { state.order?.isFresh = false } else { state.order = nil }
  }

  private func update(_ state: inout State, of cache: SidecarCache) {
    guard state.order != nil || state.isWalking else { return cache.limitNews.withLock { $0.stopCollecting() } }
    let policy = cache.policy
    guard let arrivals = cache.limitNews.withLock({ $0.takeArrivals(under: policy) }) else {
      state.order = nil
      state.arrivalsOfWalk = nil
      return
    }
    if state.order?.serves(policy) == false { state.order = nil }
    state.order?.admit(arrivals)
    state.arrivalsOfWalk?.append(contentsOf: arrivals)
  }

  // MARK: For the rounds

  /// Nil if the round has to wait for a walk.
  func order(of cache: SidecarCache, for goal: SpaceGoal) -> IdleOrder? {
    let rules = cache.rules
    let (order, needsWalk) = states.withLock { states -> (IdleOrder?, Bool) in
      var state = states.removeValue(forKey: cache.name) ?? State()
      defer { states[cache.name] = state }
      update(&state, of: cache)
      state.isAwaited = true
      guard let order = state.order else { return (nil, true) }
      guard order.isOlder(than: rules) else { return (order, false) }
      // An entry that has lost its pin is missing. In a large cache, the others do not wait for it.
      return (exchange(&state.hasWaitedForPins, with: true) ? order : nil, true)
    }
    if needsWalk { ask(for: goal.need(of: cache.name), of: cache) }
    return order
  }

  func remove(_ victims: [SpaceSelection.Victim], stayed: EntryAmount, from cache: SidecarCache) {
    states.withLock { $0[cache.name]?.order?.remove(victims, stayedAmount: stayed) }
  }

  func front(_ count: Int, of cache: SidecarCache) -> [SpaceSelection.Victim] {
    states.withLock { [now] in $0[cache.name]?.order?.front(count, at: now) ?? [] }
  }

  /// The next round needs a new walk.
  func drop(orderOf cache: SidecarCache) { states.withLock { $0[cache.name]?.order = nil } }

  /// A round has used the order.
  func endRound(of cache: SidecarCache) {
    states.withLock { age(&$0[cache.name, default: State()], of: cache) }
    prepare(for: cache)
  }

  func pinned(in cache: SidecarCache) -> EntryAmount {
    states.withLock { $0[cache.name]?.last?.pinned ?? EntryAmount() }
  }

  /// Sees to it that the next round finds its victims.
  func prepare(for cache: SidecarCache) {
    guard cache.janitor == nil, let totals = counts.size(of: cache)?.totals else { return }
    let isLow = states.withLock { $0[cache.name]?.order?.isLow(in: totals) ?? true }
    if isLow { ask(for: IdleOrder.Need(), of: cache) }
  }

  /// Only a walk tells how many blocks the entries of a folder take.
  func recountBlocks(of cache: SidecarCache, _ totals: CacheTotals) {
    guard let last = states.withLock({ $0[cache.name]?.last }) else { return ask(for: IdleOrder.Need(), of: cache) }
    guard last.totals != totals else { return }
    context.clock.gate?.wake()
    let rest = max(Self.minRecountMilliseconds, last.tookMilliseconds * Self.recountFactor)
    if context.clock.monotonicMilliseconds() - last.endMilliseconds >= rest { ask(for: IdleOrder.Need(), of: cache) }
  }

  /// A walk that is under way answers it. If that is not enough, the next round asks again.
  func ask(for need: IdleOrder.Need, of cache: SidecarCache) {
    states.withLock { states in
      guard states[cache.name]?.isWalking == false else { return }
      let larger = states[cache.name]?.need?.joined(with: need) ?? need
      states[cache.name]?.need = larger
    }
    wanted.ring()
  }

  // MARK: Walks

  /// Runs until cancelled, or until the store fails.
  func run() async throws {
    while !Task.isCancelled {
      await wanted.wait()
      try await walkWanted(heedsRest: true)
    }
  }

  /// Returns whether it has walked a cache. One that has to rest is asked for again by a later look.
  @discardableResult
  func walkWanted(heedsRest: Bool) async throws(SidecarStoreError) -> Bool {
    let now = context.clock.monotonicMilliseconds()
    func isResting(after walk: Walk?) -> Bool {
      guard heedsRest, let walk, walk.needsRest else { return false }
      return now - walk.endMilliseconds < walk.tookMilliseconds * Self.restFactor
    }
    let due = states.withLock { $0.filter { $0.value.need != nil && !isResting(after: $0.value.last) }.keys.sorted() }
    for cache in due.compactMap({ context.caches[$0] }) {
      try await walk(cache)
      context.limitsAreDue.ring()
    }
    return !due.isEmpty
  }

  private func walk(_ cache: SidecarCache) async throws(SidecarStoreError) {
    guard let need = beginWalk(of: cache) else { return }
    defer { states.withLock { $0[cache.name]?.isWalking = false } }
    let usage = cache.usage
    let totals = counts.size(of: cache)?.totals ?? CacheTotals()
    let kept = cache.limitNews.withLock { $0.kept }
    let elsewhere = await context.hits(elsewhereIn: cache)
    let aging = try await context.aging(of: cache)
    let begun = context.clock.monotonicMilliseconds()
    let start = IdleOrder.Moment(steady: begun, wall: aging.now.wallMilliseconds)
    var order = IdleOrder(for: need, of: totals, rules: cache.rules, at: start)
    try await context.walkByUse(cache, aging, elsewhere, at: begun) { entry in
      order.add(entry, usage: usage, isKept: kept.isPaused(entry.key, at: begun))
    }
    order.admit([])
    cache.janitor?.usage.withLock { [order] in $0.extraBytes = order.extraBytes }
    let end = context.clock.monotonicMilliseconds()
    states.withLock { states in
      guard var state = states.removeValue(forKey: cache.name) else { return }
      update(&state, of: cache)
      let followsPins = state.order.map { $0.isOlder(than: order.rules) } ?? false
      state.last = Walk(
        endMilliseconds: end, tookMilliseconds: end - begun, totals: totals, pinned: order.pinned,
        needsRest: order.isWhole || followsPins || cache.janitor != nil)
      if let arrivals = state.arrivalsOfWalk.take() {
        order.admit(arrivals)
        state.order = order
        state.hasWaitedForPins = false
        state.isAwaited = true
      }
      states[cache.name] = state
    }
  }

  private func beginWalk(of cache: SidecarCache) -> IdleOrder.Need? {
    states.withLock { states in
      guard var state = states.removeValue(forKey: cache.name) else { return nil }
      defer { states[cache.name] = state }
      guard var need = state.need.take() else { return nil }
      state.isWalking = true
      update(&state, of: cache)
      state.arrivalsOfWalk = []
      need.amount += state.order?.stayed ?? EntryAmount()
      return need
    }
  }
}
