import DeliveryCore
import HostSupport
import Logging
import Primitives
import SidecarCore
import Synchronization

extension LimitKeeper {
  /// The time to wait for a report before its absence is logged.
  private static let patienceMilliseconds: Int64 = 60_000
  private static let reminderMilliseconds: Int64 = 3_600_000

  /// Empty if the cache has no minimum.
  func disks(of cache: SidecarCache) -> [JanitorReport.Disk] {
    let policy = cache.policy
    guard policy.freeSpace != nil || policy.freeInodes != nil else { return [] }
    let now = context.clock.monotonicMilliseconds()
    return janitors.disks.withLock { $0.disks(of: cache.name, at: now) }
  }

  func keepDisks(of caches: [SidecarCache]) async throws(SidecarStoreError) {
    for cache in context.caches.values {
      let isUrgent = disks(of: cache).contains { $0.isBelowHardMark(under: cache.policy) }
      cache.limitNews.withLock { $0.kept.isUrgent = isUrgent }
    }
    var subscribers: [String: Set<String>] = [:]
    for cache in caches {
      let disks = disks(of: cache)
      let totals = counts.size(of: cache)?.totals ?? CacheTotals()
      let isNear = disks.contains { $0.isNearMinimum(under: cache.policy, totals) }
      if isNear { orders.prepare(for: cache) }
      guard disks.contains(where: { $0.isShort(under: cache.policy) }) else { continue }
      subscribers[cache.name] = try await servers.possibleCompany(in: cache)
    }
    let shares = context.caches.all.compactMapValues { $0.policy.share }
    var served: Set<String> = []
    for resource in DiskResource.allCases {
      let floors = context.caches.all.compactMapValues { resource.floor(of: $0.policy) }
      var sizes: [String: DiskBook.CacheSize] = [:]
      for cache in caches {
        sizes[cache.name] = counts.size(of: cache)
        sizes[cache.name]?.subscribers = subscribers[cache.name] ?? []
      }
      let now = context.clock.monotonicMilliseconds()
      let shortages = janitors.disks.withLock {
        $0.shortages(floors, of: resource, shares: shares, sizes: sizes, at: now)
      }
      for shortage in shortages where !served.contains(shortage.disk) {
        // Evictions for bytes free inodes, too.
        if try await makeRoom(for: shortage) { served.insert(shortage.disk) }
      }
    }
  }

  /// Returns whether it has evicted anything.
  private func makeRoom(for shortage: DiskShortage) async throws(SidecarStoreError) -> Bool {
    let goal = SpaceGoal.disk(shortage)
    let caches = goal.caches.compactMap { context.caches[$0] }
    guard caches.allSatisfy(\.usage.isMeasured) else { return false }
    let outcome = try await rounds.evict(for: goal)
    // The disk keeps its turn until the walk has ended.
    guard let plan = outcome.plan, outcome.total.entries > 0 || !outcome.isUnfinished else { return false }
    for cache in caches { cache.janitor?.usage.withLock { $0.kept = plan.kept[cache.name] } }
    let head = decider.journal.head
    janitors.disks.withLock { $0.note(outcome.evicted, for: shortage, through: head) }
    servers.note(outcome.sequences, for: shortage)
    let metadata: Logger.Metadata = ["caches": "\(goal.caches.joined(separator: ", "))"]
    if outcome.total.entries > 0 { notes.note("entries are evicted to keep a disk's free space", metadata: metadata) }
    if plan.isTooLittle, plan.isCertain {
      complaints.note(
        """
        a disk has less free space than size=free asks for, and its caches have nothing left that may be evicted: \
        other files fill the disk, or the minimum is too high
        """, metadata: metadata)
    }
    return outcome.total.entries > 0
  }

  /// Warns about minimum free space that is not kept because nothing measures the disk.
  func remindOfDisk(of cache: SidecarCache) {
    guard cache.policy.freeSpace != nil || cache.policy.freeInodes != nil else { return }
    let now = context.clock.monotonicMilliseconds()
    let isMeasuredHere = janitors.disks.withLock { $0.isMeasured(cache.name, at: now) }
    guard !isMeasuredHere, !roster.directory.hasOnlyTrials(in: cache.name),
      !janitors.roots(of: cache).mayBeKeptElsewhere
    else {
      return remember(cache) { $0.reminderMilliseconds = nil }
    }
    let due = remember(cache) { $0.reminderMilliseconds } ?? now + Self.patienceMilliseconds
    remember(cache) { $0.reminderMilliseconds = now < due ? due : now + Self.reminderMilliseconds }
    guard now >= due else { return }
    logger.warning(
      "size=free has no effect: no janitor of this cache is connected to measure the disk, and no server reports one",
      metadata: ["cache": "\(cache.name)"])
  }
}
