import DeliveryCore
import HostSupport
import Logging
import Primitives
import SidecarCore
import Synchronization

extension LimitKeeper {
  func keepsSize(of cache: SidecarCache, isEvictor: Bool) -> Bool {
    guard cache.policy.ownSize != nil, cache.usage.isMeasured else { return false }
    // Such evictions would wait, and be carried out later under another limit.
    if roster.directory.hasOnlyTrials(in: cache.name) { return false }
    let roots = janitors.roots(of: cache)
    let keepsItself = cache.janitor?.keepsSpace.load(ordering: .relaxed) == true && cache.policy.leavesSpaceToRoots
    if keepsItself, !roots.isShared { return false }
    return roots.needsSizeKept(isEvictor: isEvictor)
  }

  func keepSize(of cache: SidecarCache) async throws(SidecarStoreError) {
    guard let marks = try await marksInForce(of: cache), let totals = counts.size(of: cache)?.totals else { return }
    let usage = cache.usage
    let bytes = totals.liveBytes &+ usage.extraBytes &+ usage.keptBytes(under: cache.policy.ownSize)
    if cache.janitor == nil { remindOfSizes(of: cache, totals) } else { orders.recountBlocks(of: cache, totals) }
    let isShrinking = remember(cache) { $0.isShrinking } && bytes > marks.lowBytes
    var outcome = EvictionRounds.Outcome()
    if isShrinking || bytes > marks.highBytes {
      context.clock.gate?.wake()
      if try await waitsForList(of: cache, bytes: bytes) { return }
      let goal = SpaceGoal.size(cache: cache.name, bytes: bytes, bytes > marks.highBytes ? marks : marks.whileShrinking)
      outcome = try await rounds.evict(for: goal)
      if let plan = outcome.plan { cache.janitor?.usage.withLock { $0.kept = plan.kept[cache.name] } }
    } else if IdleOrder.isNear(room: Double(marks.highBytes &- bytes), size: Double(bytes)) {
      orders.prepare(for: cache)
    }
    let now = context.clock.monotonicMilliseconds()
    // The evictions of this round have had no time yet.
    let stored = bytes &- outcome.total.bytes &+ totals.evictingBytes
    remember(cache) { memory in
      memory.isShrinking = outcome.isUnfinished && (memory.isShrinking || outcome.total.entries > 0)
      memory.growth.take(storedBytes: stored, marks, at: now)
    }
    noteHardMark(of: cache, bytes: bytes, marks, outcome.plan)
  }

  private func marksInForce(of cache: SidecarCache) async throws(SidecarStoreError) -> SizeMarks? {
    guard var marks = cache.policy.ownSize else { return nil }
    // Without hit reports, it is not known which entries are used least. Evict only what the hard mark requires.
    if try await hearing.state(of: cache) == .deaf { marks = marks.onlyHard }
    // The same applies while it is not known which blobs are needed.
    if try await !decider.actions.knowsNeeds(of: cache) { marks = marks.onlyHard }
    cache.janitor?.trustsOrderOfUse.store(marks == cache.policy.ownSize, ordering: .relaxed)
    return marks
  }

  private func noteHardMark(of cache: SidecarCache, bytes: Int64, _ marks: SizeMarks, _ plan: SpaceSelection.Plan?) {
    let wasAbove = remember(cache) { $0.isAboveHardMark }
    var isAbove = wasAbove && bytes > marks.hardBytes
    if let plan, plan.isCertain {
      isAbove = plan.isAlarming
    } else if let last = plan?.victims.last, last.idleMilliseconds < marks.minAgeMilliseconds {
      isAbove = true
    }
    guard isAbove != wasAbove else { return }
    remember(cache) { $0.isAboveHardMark = isAbove }
    if isAbove {
      logger.error(
        "a cache is above its hard size limit: even entries younger than min-age are evicted",
        metadata: ["cache": "\(cache.name)", "bytes": "\(bytes)", "hard": "\(marks.hardBytes)"])
    } else {
      logger.info("a cache is below its hard size limit again", metadata: ["cache": "\(cache.name)"])
    }
  }

  /// Warns about a size limit that cannot work because no sizes are reported.
  private func remindOfSizes(of cache: SidecarCache, _ totals: CacheTotals) {
    guard !totals.areSizesReported else { return }
    reminders.note(
      """
      the size limit of a cache cannot work: its access log has no sizes. `leasehold import` reads the sizes \
      from the files; size=free=15% keeps a part of the disk free and needs no sizes
      """, metadata: ["cache": "\(cache.name)"])
  }
}
