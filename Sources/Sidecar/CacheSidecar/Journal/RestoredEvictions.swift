import Logging
import Primitives
import SidecarCore

/// Cancels the evictions for age or space that were pending in a backup. Each of their blobs may have been uploaded again
/// since, and the report of that is lost. See `EntryPlanner.planRestored`.
struct RestoredEvictions {
  let context: SidecarContext
  let journal: JournalWriter
  let logger: Logger

  func takeBack(in cache: SidecarCache) async throws(SidecarStoreError) {
    var count = 0
    var open: [EntryName] = []
    try await journal.forEachPageOfEvictions(in: cache.name, withCascades: true) {
      names async throws(SidecarStoreError) in
      open += try await takeBack(names, in: cache, counting: &count)
    }
    // A referrer is evicted before what it refers to, and can only come back after that.
    var countBefore = 0
    while count > countBefore, !open.isEmpty {
      countBefore = count
      for page in exchange(&open, with: []).parts(of: Limits.maxJournalChunkItems) {
        open += try await takeBack(Array(page), in: cache, counting: &count)
      }
    }
    guard count > 0 else { return }
    logger.info(
      "evictions from before the restore are cancelled, because their blobs may have been uploaded again",
      metadata: ["cache": "\(cache.name)", "entries": "\(count)"])
  }

  /// Returns the entries that have to wait for what they refer to.
  private func takeBack(
    _ names: [EntryName], in cache: SidecarCache, counting count: inout Int
  ) async throws(SidecarStoreError) -> [EntryName] {
    if names.isEmpty { return [] }
    let entries = try await context.store.readable(Set(names).sorted { $0.key < $1.key })
    let planner = try await context.planner(of: cache)
    var revivals: [RevivalCandidate] = []
    var waiting: [EntryName] = []
    for stored in entries {
      guard let revival = planner.planRestored(stored, newLease: context.leaseNumbers.next()) else { continue }
      if !revival.before.canBeRevived, try await !areLive(revival.before.refs, in: cache) {
        waiting.append(stored.entry)
        continue
      }
      revivals.append(revival)
    }
    // One that has changed meanwhile was taken back by another sidecar.
    _ = try await journal.revive(revivals)
    count += revivals.count
    return waiting
  }

  private func areLive(_ keys: [Bytes], in cache: SidecarCache) async throws(SidecarStoreError) -> Bool {
    if keys.isEmpty { return true }
    return try await context.store.readable(keys.map(cache.entry)).allSatisfy { $0.record?.state == .live }
  }
}
