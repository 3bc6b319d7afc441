import FoundationEssentials
import LeaseholdClientCore
import Primitives
import Synchronization

/// Lists the store, so that each blob gets a lease: at the start, after an outage, and every hour.
struct BlobAdopter {
  private static let intervalSeconds = 3_600
  private static let stallSeconds = 60
  private static let retryPauses = Backoff(firstMilliseconds: 1_000, longestMilliseconds: 300_000)

  let context: CacheContext

  func run() async {
    var pauses = Self.retryPauses
    var areSizesChecked = false
    while await context.state.wait(until: { $0.isSubscribed }) {
      let newest = await list()
      context.state.change { $0.endListing(isComplete: newest != nil) }
      if let newest {
        pauses.reset()
        if !areSizesChecked { areSizesChecked = await reportOverwritten(among: newest) }
      }
      await pause(for: .milliseconds(pauses.nextMilliseconds()))
      await context.state.wait(atMost: .seconds(Self.intervalSeconds)) { $0.needsListing }
    }
  }

  /// Returns the newest blobs, or nil if the listing is incomplete.
  private func list() async -> [StoredBlob]? {
    context.state.change { $0.beginListing() }
    let newest = Mutex(NewestBlobs())
    let hasAdvanced = Atomic(false)
    let listing = context.store.list { blob in
      try await adopt(blob)
      newest.withLock { $0.consider(blob) }
      hasAdvanced.store(true, ordering: .relaxed)
    }
    while await !listing.wait(atMost: .seconds(Self.stallSeconds), until: { $0 != nil }), !Task.isCancelled {
      let waitsForSidecar = context.state.change { !$0.hasRoomForAdoption }
      if hasAdvanced.exchange(false, ordering: .relaxed) || waitsForSidecar { continue }
      context.problems.note(
        "the store is slow to list its blobs", reason: "no blob for \(Self.stallSeconds) s", level: .warning)
    }
    guard !Task.isCancelled, case .success? = listing.change({ $0 }) else { return nil }
    return newest.withLock { $0.blobs }
  }

  /// A server that was killed has not reported its last uploads, and an adoption leaves the size of a known entry as it is.
  /// Returns whether all blobs were checked.
  private func reportOverwritten(among blobs: [StoredBlob]) async -> Bool {
    for blob in blobs {
      let key = Bytes(blob.key)
      guard CacheState.isValid(key) else { continue }
      do {
        guard let size = try await context.calls.registeredSize(of: key), size != blob.size else { continue }
        context.state.change { $0.note(.upload, of: key) }
      } catch {
        context.problems.note(error)
        return false
      }
    }
    return true
  }

  private func adopt(_ blob: StoredBlob) async throws {
    let key = Bytes(blob.key)
    guard CacheState.isValid(key) else {
      return context.problems.note(
        "a blob cannot expire, because its key is empty or has more than \(Limits.maxCacheKeyBytes) bytes",
        reason: blob.key.debugDescription, level: .warning)
    }
    let written = blob.written.millisecondsSince1970
    let isAdopted = await context.state.wait { $0.adopt(key, size: blob.size, writtenMilliseconds: written) }
    guard isAdopted else { throw CancellationError() }
  }
}
