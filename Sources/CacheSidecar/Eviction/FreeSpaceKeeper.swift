import Logging
import Primitives
import SidecarCore

/// Keeps the minimum free space (`size=free=15%`) on disks whose janitors are connected to this sidecar. The janitors
/// measure, because the sidecar may not see the cache's directory. This therefore runs on every sidecar, not only on
/// the evictor.
final class FreeSpaceKeeper: Sendable {
  private static let interval = Duration.seconds(1)
  /// The pause after each round, as a multiple of the time that it took.
  private static let walkShare = 4
  private static let evictionPage = 500
  /// The time to wait for a janitor before its absence is logged.
  private static let patience = Duration.seconds(60)
  private static let reminderInterval = Duration.seconds(3_600)

  private let context: SidecarContext
  private let journal: JournalWriter
  private let caches: CacheTable
  private let evictionPipeline: EvictionPipeline
  private let logger: Logger
  private let complaints: FailureLog

  init(
    context: SidecarContext, journal: JournalWriter, caches: CacheTable, evictionPipeline: EvictionPipeline,
    logger: Logger
  ) {
    self.context = context
    self.journal = journal
    self.caches = caches
    self.evictionPipeline = evictionPipeline
    self.logger = logger
    complaints = FailureLog(logger, level: .error)
  }

  /// Runs until cancelled, or until the store fails.
  func run() async throws {
    var unmeasuredSince: [String: ContinuousClock.Instant] = [:]
    while true {
      try await Task.sleep(for: Self.interval)
      let floors = caches.all.compactMapValues { $0.policy.freeSpace }
      if floors.isEmpty { continue }
      remind(floors, &unmeasuredSince)
      let begun = ContinuousClock.now
      try await look()
      try await Task.sleep(for: (ContinuousClock.now - begun) * Self.walkShare)
    }
  }

  /// Runs one round.
  func look() async throws(SidecarStoreError) {
    let floors = caches.all.compactMapValues { $0.policy.freeSpace }
    let shares = caches.all.compactMapValues { $0.policy.share }
    let now = context.clock.monotonicMilliseconds()
    for shortage in context.disks.withLock({ $0.shortages(floors, shares: shares, at: now) }) {
      if try await makeRoom(for: shortage) { complain(shortage) }
    }
  }

  /// Evicts entries once. Returns whether all that may be evicted is too little.
  private func makeRoom(for shortage: DiskShortage) async throws(SidecarStoreError) -> Bool {
    let names = shortage.neededBytes.keys.sorted()
    var selection = FreeSpaceSelection(shortage, rules: caches.mapValues(\.rules))
    let now = try await context.now()
    for cache in names.compactMap({ caches[$0] }) {
      try await context.walk(cache, cache.aging(at: now)) { selection.add($0, of: cache.name) }
    }
    let plan = selection.plan()
    for name in names {
      guard let cache = caches[name] else { continue }
      let victims = plan.victims.filter { $0.cache == name }.prefix(Int(cache.policy.ownEmitRate ?? .max))
      var rest = victims[...]
      while !rest.isEmpty {
        let page = rest.prefix(Self.evictionPage)
        rest = rest.dropFirst(page.count)
        _ = try await evictionPipeline.shrink(page.map { ($0.key, $0.idleMilliseconds) }, cache)
      }
    }
    if !plan.victims.isEmpty {
      let head = journal.head
      context.disks.withLock { $0.noteEvicted(for: shortage, through: head) }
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
      a disk has less free space than size=free asks for, and its caches have nothing left that may go: something else fills \
      it, or the floor is too high
      """,
      metadata: ["caches": "\(shortage.neededBytes.keys.sorted().joined(separator: ", "))"])
  }

  /// Warns about minimum free space that is not kept because no janitor measures the disk.
  private func remind(
    _ floors: [String: FreeSpaceFloor], _ unmeasuredSince: inout [String: ContinuousClock.Instant]
  ) {
    let now = context.clock.monotonicMilliseconds()
    for cache in floors.keys.sorted() {
      if context.disks.withLock({ $0.isMeasured(cache, at: now) }) {
        unmeasuredSince[cache] = nil
      } else if let since = unmeasuredSince[cache] {
        guard ContinuousClock.now - since >= Self.patience else { continue }
        logger.warning(
          "size=free has no effect: no janitor of this cache is connected to measure the disk",
          metadata: ["cache": "\(cache)"])
        unmeasuredSince[cache] = .now + Self.reminderInterval
      } else {
        unmeasuredSince[cache] = .now
      }
    }
  }
}
