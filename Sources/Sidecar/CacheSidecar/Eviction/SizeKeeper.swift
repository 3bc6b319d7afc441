import DeliveryCore
import HostSupport
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Keeps caches below their size marks. Checks the known sizes every second, and walks a cache that is above its high
/// mark. It also walks each cache from time to time, because other sidecars register entries too.
final class SizeKeeper: Sendable {
  private let context: SidecarContext
  private let decider: EvictionDecider
  private let hearing: HearingKeeper
  private let janitors: JanitorReports
  private let logger: Logger
  private let reminders: FailureLog
  private let looks = Mutex<[String: Look]>([:])

  private static let minRecountMilliseconds: Int64 = 10_000
  /// The pause after a recount, as a multiple of the time that it took.
  private static let recountShare: Int64 = 20
  /// The same while the cache is above its high mark.
  private static let pressingShare: Int64 = 4
  static let evictionPage = 500

  private struct Look {
    var atMilliseconds: Int64
    var tookMilliseconds: Int64
    /// What was known at that time.
    var totals: CacheTotals?
    var marks: SizeMarks
  }

  init(
    context: SidecarContext, decider: EvictionDecider, hearing: HearingKeeper, janitors: JanitorReports, logger: Logger
  ) {
    self.janitors = janitors
    self.context = context
    self.decider = decider
    self.hearing = hearing
    self.logger = logger
    reminders = FailureLog(logger)
  }

  /// Runs until cancelled, or until the store fails.
  func run(isEvictor: Bool) async throws {
    // The next evictor sets the alarms on its own sidecar.
    defer { for name in context.caches.keys { _ = context.metrics.setSizeAlarm(name, false) } }
    while true {
      try await context.clock.pause(beforeLimitsOf: context.caches.values)
      try await look(isEvictor: isEvictor)
    }
  }

  /// Runs one round.
  func look(isEvictor: Bool) async throws(SidecarStoreError) {
    for (name, cache) in context.caches {
      let keepsItself = cache.janitor?.keepsSpace.load(ordering: .relaxed) == true && cache.policy.leavesSpaceToRoots
      if keepsItself, !janitors.roots(of: cache).isShared { continue }
      guard var marks = cache.policy.ownSize, cache.usage.isMeasured else { continue }
      guard janitors.roots(of: cache).needsSizeKept(isEvictor: isEvictor) else {
        _ = context.metrics.setSizeAlarm(name, false)
        continue
      }
      // Without hit reports, it is not known which entries are used least. Evict only what the hard mark requires.
      if try await hearing.state(of: cache) == .deaf { marks = marks.onlyHard }
      // The same applies while it is not known which blobs are needed.
      if try await !decider.actions.knowsNeeds(of: cache) { marks = marks.onlyHard }
      cache.janitor?.trustsOrderOfUse.store(marks == cache.policy.ownSize, ordering: .relaxed)
      if cache.janitor == nil { remind(name) }
      let known = cache.janitor?.countedBytes ?? context.caches.totals.withLock { $0.totals[name]?.liveBytes ?? 0 }
      let begun = context.clock.monotonicMilliseconds()
      let totals = context.caches.totals.withLock { $0.totals[name] }
      if known > marks.highBytes { context.clock.gate?.wake() }
      if let last = looks.withLock({ $0[name] }) {
        if known <= marks.highBytes, last.totals == totals, last.marks == marks, context.clock.isAlone { continue }
        context.clock.gate?.wake()
        let took = last.tookMilliseconds
        let pause =
          known > marks.highBytes
          ? took * Self.pressingShare : max(Self.minRecountMilliseconds, took * Self.recountShare)
        if begun - last.atMilliseconds < pause { continue }
      }
      let bytes = try await look(at: cache, marks, expectedBytes: known)
      // The cache is larger than expected, so the walk has kept too few entries to choose from.
      if bytes > max(known, marks.highBytes) { _ = try await look(at: cache, marks, expectedBytes: bytes) }
      let now = context.clock.monotonicMilliseconds()
      looks.withLock {
        $0[name] = Look(atMilliseconds: now, tookMilliseconds: now - begun, totals: totals, marks: marks)
      }
    }
  }

  /// Warns about a size limit that cannot work because no sizes are reported.
  private func remind(_ name: String) {
    guard context.caches.totals.withLock({ $0.isExact && $0.totals[name]?.areSizesReported == false }) else { return }
    reminders.note(
      """
      the size limit of a cache cannot work: its access log has no sizes. `leasehold import` reads the sizes \
      from the files; size=free=15% keeps a part of the disk free and needs no sizes
      """, metadata: ["cache": "\(name)"])
  }

  /// Walks the cache once and evicts what its size marks require. Returns the live bytes that it found.
  private func look(
    at cache: SidecarCache, _ marks: SizeMarks, expectedBytes: Int64
  ) async throws(SidecarStoreError) -> Int64 {
    var selection = SpaceSelection(
      expectedBytes: expectedBytes, marks: marks, rules: cache.rules, usage: cache.usage)
    if expectedBytes > marks.highBytes {
      try await context.walkByUse(cache) { selection.add($0) }
    } else {
      try await context.walk(cache, context.aging(of: cache)) { selection.add($0) }
      // This was meant as a count, and lacks the order of use. The caller looks again.
      if selection.liveBytes > marks.highBytes { return selection.liveBytes }
    }
    let bytes = selection.liveBytes
    let extraBytes = selection.extraBytes
    let plan = selection.plan()
    cache.janitor?.usage.withLock { usage in
      usage.extraBytes = extraBytes
      if bytes > marks.highBytes { usage.kept = plan.kept[cache.name] }
    }
    if context.metrics.setSizeAlarm(cache.name, plan.isAlarming) {
      if plan.isAlarming {
        logger.error(
          "a cache is above its hard size limit: even entries younger than min-age are evicted",
          metadata: ["cache": "\(cache.name)", "bytes": "\(bytes)", "hard": "\(marks.hardBytes)"])
      } else {
        logger.info("a cache is below its hard size limit again", metadata: ["cache": "\(cache.name)"])
      }
    }
    // Referrers that are evicted with the victims count as well.
    var left = bytes
    let floor = plan.isAlarming ? marks.hardBytes : marks.lowBytes
    var victims = plan.victims.prefix(Int(cache.policy.ownEmitRate ?? .max))
    while !victims.isEmpty, left > floor {
      var page: [(key: Bytes, idleMilliseconds: Int64)] = []
      var pageBytes: Int64 = 0
      while let next = victims.first, page.count < Self.evictionPage, left &- pageBytes > floor {
        page.append((next.key, next.idleMilliseconds))
        pageBytes &+= next.sizeBytes
        victims.removeFirst()
      }
      // The result is a sum of lengths, and the limit of a folder counts blocks.
      let evicted = try await decider.shrink(page, cache, for: EvictionCause(.size, of: cache.policy)).bytes
      left &-= cache.janitor == nil ? evicted : pageBytes
    }
    return bytes
  }
}
