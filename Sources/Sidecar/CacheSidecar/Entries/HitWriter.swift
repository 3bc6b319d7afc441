import HostSupport
import InsightCore
import Logging
import Primitives
import SidecarCore

/// Writes the hits within the window behind, in the caches whose limits this sidecar keeps. So the order of use survives a
/// restart. No caller waits for it.
///
/// A write only renews a lease that is running, which costs a node little, and does not grow its store. It registers nothing,
/// cancels no eviction, and is not counted as a use. On etcd a renewal writes the record, so nothing is written behind there.
struct HitWriter: Sendable {
  /// Without a quorum, a stop waits only so long. It then loses nothing but the order of use.
  private static let stopPatience: Duration = .seconds(3)

  private let context: SidecarContext
  private let logger: Logger
  private let failures: FailureLog

  init(_ context: SidecarContext, logger: Logger) {
    self.context = context
    self.logger = logger
    failures = FailureLog(logger)
  }

  /// Runs until cancelled.
  func run() async {
    guard context.store.limits.leasesKeepUse else { return }
    while true {
      for cache in context.caches.values { cache.writesHits = Self.needsWrites(cache) }
      await write(isStopping: false)
      do {
        // An idle sidecar would sleep through the end of a pause.
        let isBusy: Bool = context.caches.values.contains { $0.hasUnwrittenHits }
        try await isBusy ? context.clock.pause(SidecarClock.tickMilliseconds) : context.clock.pauseUntilTick()
      } catch { return }
    }
  }

  /// Writes all hits, whatever their pauses.
  func finish() async {
    guard await within(Self.stopPatience, { await write(isStopping: true) }) == nil else { return }
    logger.warning(
      "the last minute's hits are not stored, because the cluster does not answer: a limit may delete their blobs early"
    )
  }

  /// The janitor of a folder has its own order of use.
  private static func needsWrites(_ cache: SidecarCache) -> Bool {
    let policy: CachePolicy = cache.policy
    let isLeftToJanitor: Bool = cache.janitor != nil && policy.leavesSpaceToRoots
    return policy.hasLimitOnSpace && !isLeftToJanitor && policy.windowMilliseconds > SidecarClock.tickMilliseconds
  }

  private func write(isStopping: Bool) async {
    for cache in context.caches.values {
      let keys: [Bytes] = cache.takeUnwrittenHits(all: isStopping)
      do throws(SidecarStoreError) { try await renew(keys, in: cache) } catch {
        for key in keys { cache.noteUnwrittenHit(key, KeyMark(key)) }
        failures.note(
          "the order of use cannot be stored yet", metadata: ["cache": "\(cache.name)", "error": "\(error)"])
      }
    }
  }

  /// Renews these entries, and those that they refer to.
  private func renew(_ keys: [Bytes], in cache: SidecarCache) async throws(SidecarStoreError) {
    var seen: Set<Bytes> = Set(keys)
    var open: ArraySlice<Bytes> = keys[...]
    while !open.isEmpty {
      let entries: [StoredEntry] = try await context.store.readable(
        open.prefix(RequestBatcher.maxBatch).map(cache.entry))
      open = open.dropFirst(entries.count)
      try await renew(entries, in: cache)
      guard cache.policy.refs != .keep else { continue }
      for case let record? in entries.map(\.record) where record.state == .live {
        open += record.refs.filter { seen.insert($0).inserted }
      }
    }
  }

  private func renew(_ entries: [StoredEntry], in cache: SidecarCache) async throws(SidecarStoreError) {
    let now: StoreMoment = try await context.now()
    let planner: EntryPlanner = context.planner(of: cache, at: now)
    let aging: Aging = cache.aging(at: now).withoutOpenGap
    let issuedAt: Int64 = context.clock.monotonicMilliseconds()
    var renewals: [MarkerRenewal] = []
    var moves: [DeadlineChange] = []
    for (stored, time) in zip(entries, context.store.knownTimeLeft(entries.map(MarkerLease.init))) {
      // Any other plan would change the entry, which only a hit that is answered for it may do.
      guard let record = stored.record, let time, case .renew(let renewal) = planner.plan(.renew, stored, newLease: 0)
      else { continue }
      let size: CompactSize = CompactSize(record.sizeBytes)
      let age: LeaseAge = LeaseAge(time, record, stored.entry.key, stored.marker, aging, at: issuedAt)
      renewals.append(MarkerRenewal(entry: stored.entry, renewal: renewal))
      moves.append(
        DeadlineChange(
          stored.entry.key, from: EntryFootprint(deadline: age.deadline, size: size),
          to: EntryFootprint(deadline: issuedAt + time.grantedMilliseconds, size: size), usedAt: issuedAt, .renewal))
    }
    if renewals.isEmpty { return }
    let outcomes: [RenewalOutcome] = try await context.store.renew(renewals)
    let done: [Int] = outcomes.indices.filter { if case .renewed = outcomes[$0] { true } else { false } }
    for place in done {
      cache.noteWrittenHit(renewals[place].entry.key, on: renewals[place].renewal.lease, at: issuedAt)
    }
    cache.insight.update { $0.note(done.map { moves[$0] }, at: $1) }
  }
}
