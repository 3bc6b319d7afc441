import FoundationEssentials
import LeaseholdClientCore

/// Carries out one order at a time.
struct BlobDeleter {
  let context: CacheContext

  func run() async {
    while let order = await context.state.next({ $0.claimOrder() }) {
      // The context has logged the store's error.
      let ending: CacheState.Ending?
      do { ending = try await carryOut(order) } catch { ending = .failed }
      if let ending { context.state.change { $0.finish(order, ending) } }
    }
  }

  /// Nil if the decision has finished the order. The store may be slow, so the confirmation follows the look.
  private func carryOut(_ order: DeletionOrder) async throws -> CacheState.Ending? {
    let blob = try await context.blob(order.key)
    do {
      guard try await context.calls.isDue(order) else { return .stale }
    } catch {
      context.problems.note(error)
      return .unconfirmed
    }
    let written = blob.map { Int64(exactly: $0.written.timeIntervalSince1970.rounded(.down)) ?? 0 }
    guard context.state.change({ $0.decide(order, writtenSeconds: written) }), let blob else { return nil }
    try await context.askStore(to: "delete a blob, whose eviction will come again", order.key) { key in
      try await context.store.deleteBlob(forKey: key)
    }
    return .deleted(bytes: blob.size)
  }
}
