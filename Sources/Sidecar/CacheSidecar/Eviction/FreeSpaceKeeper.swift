import HostSupport
import Logging
import Primitives
import SidecarCore

/// Keeps the minimum free space (`size=free=15%`) on disks whose janitors are connected to this sidecar. The janitors
/// measure, because the sidecar may not see the cache's directory. This therefore runs on every sidecar, not only on
/// the evictor.
final class FreeSpaceKeeper: Sendable {
  /// The pause after each round, as a multiple of the time that it took.
  private static let walkShare: Int64 = 4
  private static let evictionPage = 500
  /// The time to wait for a janitor before its absence is logged.
  private static let patienceMilliseconds: Int64 = 60_000
  private static let reminderMilliseconds: Int64 = 3_600_000

  private let context: SidecarContext
  private let journal: JournalWriter
  private let decider: EvictionDecider
  private let janitors: JanitorReports
  private let logger: Logger
  private let complaints: FailureLog

  init(
    context: SidecarContext, journal: JournalWriter, decider: EvictionDecider,
    janitors: JanitorReports, logger: Logger
  ) {
    self.janitors = janitors
    self.context = context
    self.journal = journal
    self.decider = decider
    self.logger = logger
    complaints = FailureLog(logger, level: .error)
  }

  /// Runs until cancelled, or until the store fails.
  func run() async throws {
    var unmeasuredSince: [String: Int64] = [:]
    let (disks, startedAt) = (janitors.disks, context.clock.monotonicMilliseconds())
    disks.keepers.withLock { $0.append(self) }
    defer { disks.keepers.withLock { $0.removeAll { $0 === self } } }
    while true {
      try await context.clock.pause(beforeLimitsOf: context.caches.values)
      let floors = context.caches.all.compactMapValues { $0.policy.freeSpace ?? $0.policy.freeInodes }
      if floors.isEmpty { continue }
      remind(floors, &unmeasuredSince)
      let begun = context.clock.monotonicMilliseconds()
      // Otherwise the first folder that is ready would have to make all the room.
      let ready =
        disks.sidecarCount == 1 ? 1 : caches.keys.count { name in disks.withLock { $0.isMeasured(name, at: begun) } }
      guard ready >= disks.sidecarCount || begun - startedAt >= Self.patienceMilliseconds,
        !disks.isBusy.exchange(true, ordering: .acquiring)
      else { continue }
      defer { disks.isBusy.store(false, ordering: .releasing) }
      try await look()
      try await context.clock.pause((context.clock.monotonicMilliseconds() - begun) * Self.walkShare)
    }
  }

  /// The caches of all sidecars in this process.
  private var caches: [String: (cache: SidecarCache, keeper: FreeSpaceKeeper)] {
    (janitors.disks.keepers.withLock { $0 } + [self]).reduce(into: [:]) { all, keeper in
      for (name, cache) in keeper.context.caches { all[name] = (cache, keeper) }
    }
  }

  /// Runs one round.
  func look() async throws(SidecarStoreError) {
    let shares = context.caches.all.compactMapValues { $0.policy.share }
    let now = context.clock.monotonicMilliseconds()
    var served: Set<String> = []
    for resource in DiskResource.allCases {
      let floors = caches.compactMapValues { resource.floor(of: $0.cache.policy) }
      let shortages = janitors.disks.withLock { $0.shortages(floors, of: resource, shares: shares, at: now) }
      // Evictions for bytes free inodes, too.
      for shortage in shortages where served.insert(shortage.disk).inserted {
        if try await makeRoom(for: shortage) { complain(shortage) }
      }
    }
  }

  /// Evicts entries once. Returns whether all that may be evicted is too little.
  private func makeRoom(for shortage: DiskShortage) async throws(SidecarStoreError) -> Bool {
    let (names, caches) = (shortage.neededBytes.keys.sorted(), caches)
    // All are read before the walks, which take time, so that they fit the measurement of the disk.
    let usages = caches.filter { names.contains($0.key) }.mapValues(\.cache.usage)
    for (name, usage) in usages where usage.engine.isWaitingForJanitor { caches[name]?.cache.janitor?.wakeup.signal() }
    guard usages.values.allSatisfy({ $0.isMeasured && !$0.engine.isWaitingForJanitor }) else { return false }
    var selection = SpaceSelection(
      shortage, rules: caches.mapValues(\.cache.rules), usages: usages, now: context.clock.monotonicMilliseconds())
    for (cache, keeper) in names.compactMap({ caches[$0] }) {
      try await keeper.context.walk(cache, keeper.context.aging(of: cache)) { selection.add($0, of: cache.name) }
    }
    let plan = selection.plan()
    for name in names {
      guard let (cache, keeper) = caches[name] else { continue }
      cache.janitor?.usage.withLock { $0.kept = plan.kept[name] }
      if let usedUntil = plan.prunedUntil[name] { cache.janitor?.pruneBuildCache(usedUntilMilliseconds: usedUntil) }
      let victims = plan.victims.filter { $0.cache == name }.prefix(Int(cache.policy.ownEmitRate ?? .max))
      for page in Array(victims).parts(of: Self.evictionPage) {
        _ = try await keeper.decider.shrink(page.map { ($0.key, $0.idleMilliseconds) }, cache)
      }
    }
    if !plan.victims.isEmpty {
      let heads = caches.mapValues(\.keeper.journal.head)
      janitors.disks.withLock { $0.noteEvicted(for: shortage, through: heads) }
      logger.info(
        "entries are evicted to keep a disk's free space",
        metadata: [
          "caches": "\(names.joined(separator: ", "))", "entries": "\(plan.victims.count)",
          "needed": "\(shortage.neededBytes.values.max() ?? 0)",
        ])
    }
    return plan.isTooLittle
  }

  private func complain(_ shortage: DiskShortage) {
    complaints.note(
      """
      a disk has less free space than size=free asks for, and its caches have nothing left that may be evicted: \
      other files fill the disk, or the minimum is too high
      """,
      metadata: ["caches": "\(shortage.neededBytes.keys.sorted().joined(separator: ", "))"])
  }

  /// Warns about minimum free space that is not kept because no janitor measures the disk.
  private func remind(
    _ floors: [String: FreeSpaceFloor], _ unmeasuredSince: inout [String: Int64]
  ) {
    let now = context.clock.monotonicMilliseconds()
    for cache in floors.keys.sorted() {
      let isMeasuredHere = janitors.disks.withLock { $0.isMeasured(cache, at: now) }
      if isMeasuredHere || context.caches[cache].map(janitors.roots)?.mayBeKeptElsewhere == true {
        unmeasuredSince[cache] = nil
      } else if let since = unmeasuredSince[cache] {
        guard now - since >= Self.patienceMilliseconds else { continue }
        logger.warning(
          "size=free has no effect: no janitor of this cache is connected to measure the disk",
          metadata: ["cache": "\(cache)"])
        unmeasuredSince[cache] = now + Self.reminderMilliseconds
      } else {
        unmeasuredSince[cache] = now
      }
    }
  }
}
