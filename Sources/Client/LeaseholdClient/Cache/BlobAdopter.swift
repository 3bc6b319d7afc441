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
    while await context.state.wait(until: { $0.isSubscribed }) {
      let isComplete = await list()
      context.state.change { $0.endListing(isComplete: isComplete) }
      if isComplete { pauses.reset() }
      await pause(for: .milliseconds(pauses.nextMilliseconds()))
      await context.state.wait(atMost: .seconds(Self.intervalSeconds)) { $0.needsListing }
    }
  }

  /// Returns whether the listing is complete.
  private func list() async -> Bool {
    context.state.change { $0.beginListing(atMilliseconds: context.nowMilliseconds) }
    guard await tell(.begin) else { return false }
    let hasAdvanced = Atomic(false)
    let listing = context.store.list { blob in
      try await adopt(blob)
      hasAdvanced.store(true, ordering: .relaxed)
    }
    while await !listing.wait(atMost: .seconds(Self.stallSeconds), until: { $0 != nil }), !Task.isCancelled {
      let waitsForSidecar = context.state.change { !$0.hasRoomForAdoption }
      if hasAdvanced.exchange(false, ordering: .relaxed) || waitsForSidecar { continue }
      context.problems.note(
        "the store is slow to list its blobs", reason: "no blob for \(Self.stallSeconds) s", level: .warning)
    }
    guard !Task.isCancelled, case .success? = listing.change({ $0 }) else { return false }
    guard await context.state.wait(until: { $0.isListingDelivered != nil }) else { return false }
    // Otherwise the next listing is owed already.
    guard context.state.change({ $0.isListingDelivered }) != false else { return true }
    return await tell(.end)
  }

  /// Returns false if the listing has to be repeated.
  private func tell(_ stage: ListStage) async -> Bool {
    do {
      try await context.calls.tell(stage)
      return true
    } catch {
      context.problems.note(error)
      return !error.isPassing
    }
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
