import DeliveryCore
import HostSupport
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Keeps the limits on space that no janitor keeps: the size marks, and the minimum of each disk that is reported to this
/// sidecar. It looks every second, and at once after the report of a short disk. A look reads nothing unless a limit is exceeded.
final class LimitKeeper: Sendable {
  /// What the keeper remembers of one cache.
  struct Memory {
    /// The cache has exceeded its high mark, and has not reached its low mark yet.
    var isShrinking = false
    var isAboveHardMark = false
    var growth = GrowthWatch()
    /// When to warn that no disk is reported.
    var reminderMilliseconds: Int64?
    /// After a restore: the size at the last look, and since when a server is there, by the store's clock.
    var restoredBytes: Int64?
    var serverSinceMilliseconds: Int64?
    /// When the keeper has learnt of the first list's end, by the monotonic clock.
    var comparedMilliseconds: Int64?
  }

  /// Reports may come much faster, and a round should have several victims.
  private static let minPauseMilliseconds: Int64 = 100

  let context: SidecarContext
  let janitors: JanitorReports
  let hearing: HearingKeeper
  let decider: EvictionDecider
  let roster: SubscriberRoster
  let counts: CacheCounts
  let orders: IdleOrders
  let rounds: EvictionRounds
  let servers: AbsentServers
  let memories = Mutex<[String: Memory]>([:])
  let notes: FailureLog
  let reminders: FailureLog
  let complaints: FailureLog
  let logger: Logger

  init(
    hub: EventHub, committer: AcknowledgementCommitter, hearing: HearingKeeper, janitors: JanitorReports, logger: Logger
  ) {
    context = committer.context
    decider = committer.decider
    roster = committer.roster
    self.janitors = janitors
    self.hearing = hearing
    self.logger = logger
    counts = CacheCounts(context: context, hearing: hearing, logger: logger)
    orders = IdleOrders(context: context, counts: counts)
    rounds = EvictionRounds(decider: decider, orders: orders, counts: counts)
    servers = AbsentServers(hub: hub, committer: committer, janitors: janitors)
    notes = FailureLog(logger, level: .info)
    reminders = FailureLog(logger)
    complaints = FailureLog(logger, level: .error)
  }

  /// Runs until cancelled.
  func run(isEvictor: Bool) async {
    await withDiscardingTaskGroup { [context, logger] group in
      group.addTask {
        await context.clock.retrying("a cache cannot be read for its limit; trying again", logger) {
          try await self.orders.run()
        }
      }
      await context.clock.retrying("a limit on space cannot be kept; trying again", logger) {
        try await lookRepeatedly(isEvictor: isEvictor)
      }
    }
    counts.follow([])
    // The next evictor sets the alarms on its own sidecar.
    for cache in context.caches.values { show(LimitTrouble(), isAboveHardMark: false, of: cache) }
  }

  private func lookRepeatedly(isEvictor: Bool) async throws {
    while true {
      try await context.clock.pause(Self.minPauseMilliseconds)
      let isHurried = context.caches.values.contains { $0.janitor?.isHurried.load(ordering: .relaxed) == true }
      let pause = isHurried ? FillRate.hurriedMilliseconds : SidecarClock.tickMilliseconds
      await context.limitsAreDue.wait(atMostMilliseconds: max(0, pause - Self.minPauseMilliseconds), on: context.clock)
      try Task.checkCancellation()
      try await look(isEvictor: isEvictor)
    }
  }

  /// One look with the walks that it needs, for a caller that moves the clock.
  func tend() async throws(SidecarStoreError) {
    try await look(isEvictor: true)
    if try await orders.walkWanted(heedsRest: false) { try await look(isEvictor: true) }
  }

  private func look(isEvictor: Bool) async throws(SidecarStoreError) {
    let sized = context.caches.values.filter { keepsSize(of: $0, isEvictor: isEvictor) }
    let measured = context.caches.values.filter { !disks(of: $0).isEmpty }
    let limited = Set((sized + measured).map(\.name))
    counts.follow(limited)
    orders.keep(limited)
    try await servers.noteLocalSubscribers(hasOtherSidecars: counts.hasOtherSidecars)
    try await keepDisks(of: measured)
    for cache in sized { try await keepSize(of: cache) }
    try await servers.spareAbsentServers()
    let sizedNames = Set(sized.map(\.name))
    for cache in context.caches.values {
      try await judge(cache, keepsSize: sizedNames.contains(cache.name))
      remindOfDisk(of: cache)
    }
  }

  func remember<Value: Sendable>(_ cache: SidecarCache, _ body: (inout Memory) -> Value) -> Value {
    memories.withLock { body(&$0[cache.name, default: Memory()]) }
  }

  // MARK: Alarms

  private func judge(_ cache: SidecarCache, keepsSize: Bool) async throws(SidecarStoreError) {
    let now = context.clock.monotonicMilliseconds()
    let kept = cache.limitNews.withLock { $0.kept.amount(at: now) }
    guard let totals = counts.size(of: cache)?.totals else { return }
    var trouble = LimitTrouble()
    if kept.entries > 0, isDefeated(cache, by: kept, totals, keepsSize: keepsSize) { trouble.kept = kept }
    let memory = remember(cache) { memory in
      if !keepsSize { memory = Memory(reminderMilliseconds: memory.reminderMilliseconds) }
      return memory
    }
    if memory.growth.isBehind, trouble.kept == nil, try await mayKeepUp(cache) {
      trouble.storedBytes = totals.liveBytes &+ totals.evictingBytes
    }
    // A store that is above its limit may shrink without a call to this process.
    if trouble != LimitTrouble() { context.clock.gate?.wake() }
    show(trouble, isAboveHardMark: memory.isAboveHardMark, of: cache)
  }

  /// False if pins fill the cache, or if evictions wait for a subscriber that is away, and that may have no blobs left.
  private func mayKeepUp(_ cache: SidecarCache) async throws(SidecarStoreError) -> Bool {
    guard orders.pinned(in: cache).bytes <= cache.policy.ownSize?.highBytes ?? 0 else { return false }
    let awaited = roster.directory.waiters(for: .max, cache: cache.name)
    return try await servers.connectedSubscribers(of: cache) == awaited && !awaited.isEmpty
  }

  private func isDefeated(_ cache: SidecarCache, by kept: EntryAmount, _ totals: CacheTotals, keepsSize: Bool) -> Bool {
    let policy = cache.policy
    let pinned = orders.pinned(in: cache)
    if keepsSize, let marks = policy.ownSize, LimitTrouble.isSizeLimitDefeated(by: kept, pinned: pinned, totals, marks)
    {
      return true
    }
    return disks(of: cache).contains { disk in
      // Without a minimum of bytes, the disk is short of inodes.
      let lacking = disk.spareBytes(under: policy).map { -$0 } ?? .max
      return disk.isShort(under: policy)
        && LimitTrouble.isDiskDefeated(by: kept, pinned: pinned, totals, lackingBytes: lacking)
    }
  }

  private func show(_ trouble: LimitTrouble, isAboveHardMark: Bool, of cache: SidecarCache) {
    let earlier = cache.limitTrouble.withLock { exchange(&$0, with: trouble) }
    if let kept = trouble.kept, earlier.kept == nil {
      logger.error(
        "a limit on space cannot be kept: the server keeps the evicted blobs, by 409 or `keep`",
        metadata: ["cache": "\(cache.name)", "entries": "\(kept.entries)", "bytes": "\(kept.bytes)"])
    }
    if let bytes = trouble.storedBytes, earlier.storedBytes == nil {
      logger.error(
        "a store is above its hard size limit and grows: deletions fall behind the uploads",
        metadata: ["cache": "\(cache.name)", "bytes": "\(bytes)"])
    }
    context.metrics.setSizeAlarm(cache.name, isAboveHardMark || trouble != LimitTrouble())
  }
}
