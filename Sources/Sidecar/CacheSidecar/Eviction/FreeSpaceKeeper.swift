import HostSupport
import Logging
import Primitives
import SidecarCore

/// Keeps the minimum free space (`size=free=15%`) for the janitors that only measure their disks: those of shares and of
/// earlier releases, and users' own programs. It runs on the sidecar to which they report, not only on the evictor.
final class FreeSpaceKeeper: Sendable {
  /// The pause after each round, as a multiple of the time that it took.
  private static let walkShare: Int64 = 4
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
    while true {
      let isHurried = janitors.disks.withLock { $0.isPassingLostBlobs }
      try await context.clock.pause(beforeLimitsOf: context.caches.values, isHurried: isHurried)
      let floors = context.caches.all.compactMapValues { $0.policy.freeSpace ?? $0.policy.freeInodes }
      if floors.isEmpty { continue }
      remind(floors, &unmeasuredSince)
      let begun = context.clock.monotonicMilliseconds()
      try await look()
      try await context.clock.pause((context.clock.monotonicMilliseconds() - begun) * Self.walkShare)
    }
  }

  /// Runs one round.
  func look() async throws(SidecarStoreError) {
    let shares = context.caches.all.compactMapValues { $0.policy.share }
    let now = context.clock.monotonicMilliseconds()
    var served: Set<String> = []
    for resource in DiskResource.allCases {
      let floors = context.caches.all.compactMapValues { resource.floor(of: $0.policy) }
      let shortages = janitors.disks.withLock { $0.shortages(floors, of: resource, shares: shares, at: now) }
      // Evictions for bytes free inodes, too.
      for shortage in shortages where served.insert(shortage.disk).inserted {
        if try await makeRoom(for: shortage) { complain(shortage) }
      }
    }
  }

  /// Evicts entries once. Returns whether all that may be evicted is too little.
  private func makeRoom(for shortage: DiskShortage) async throws(SidecarStoreError) -> Bool {
    let names = shortage.neededBytes.keys.sorted()
    let caches = context.caches.all.filter { names.contains($0.key) }
    // All are read before the walks, which take time, so that they fit the measurement of the disk.
    let usages = caches.mapValues(\.usage)
    guard usages.values.allSatisfy(\.isMeasured) else { return false }
    var selection = SpaceSelection(shortage, rules: caches.mapValues(\.rules), usages: usages)
    var live = EntryAmount()
    for cache in caches.values {
      try await context.walkByUse(cache) { entry in
        selection.add(entry, of: cache.name)
        live.add(entry.record)
      }
    }
    let plan = selection.plan()
    for cache in caches.values { cache.janitor?.usage.withLock { $0.kept = plan.kept[cache.name] } }
    var round = RoundLimit(Self.withinEmitRates(plan.victims, of: caches), for: shortage, live: live)
    while let page = round.nextPage() {
      for cache in names.compactMap({ caches[$0] }) {
        let victims = page.filter { $0.cache == cache.name }.map { ($0.key, $0.idleMilliseconds) }
        guard !victims.isEmpty else { continue }
        let limit = EvictionCause(shortage.resource == .bytes ? .freeBytes : .freeInodes, of: cache.policy)
        round.evicted += try await decider.shrink(victims, cache, for: limit)
      }
    }
    let heads = context.caches.all.mapValues { _ in journal.head }
    janitors.disks.withLock { [round] in $0.note(round, for: shortage, through: heads) }
    if round.evicted.entries > 0 {
      logger.info(
        "entries are evicted to keep a disk's free space",
        metadata: [
          "caches": "\(names.joined(separator: ", "))", "entries": "\(round.evicted.entries)",
          "needed": "\(shortage.neededBytes.values.max() ?? 0)",
        ])
    }
    return plan.isTooLittle
  }

  private static func withinEmitRates(_ victims: [SpaceSelection.Victim], of caches: [String: SidecarCache])
    -> [SpaceSelection.Victim]
  {
    var remaining = caches.mapValues { Int($0.policy.ownEmitRate ?? .max) }
    return victims.filter { victim in
      remaining[victim.cache, default: 0] -= 1
      return remaining[victim.cache, default: 0] >= 0
    }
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
          "size=free has no effect: no janitor of this cache is connected to measure the disk, and no server reports one",
          metadata: ["cache": "\(cache)"])
        unmeasuredSince[cache] = now + Self.reminderMilliseconds
      } else {
        unmeasuredSince[cache] = now
      }
    }
  }
}
