import DeliveryCore
import HostSupport
import SidecarCore
import Synchronization

/// See `RestoreMark`.
extension LimitKeeper {
  /// Blobs in use have the old ranks of the backup. Their server repeats the reports of the outage within this time.
  private static let reportPatience: Duration = .seconds(5)

  /// Whether `bytes`, which exceed the size limit, may still include blobs that were deleted after a backup.
  func waitsForList(of cache: SidecarCache, bytes: Int64) async throws(SidecarStoreError) -> Bool {
    guard let mark = try await FirstList(of: cache, context).mark() else { return waitsForReports(of: cache) }
    let now: Int64 = try await context.store.leaseTime()
    var isServerThere: Bool = remember(cache) { bytes > exchange(&$0.restoredBytes, with: bytes) ?? bytes }
    // A callback is connected without its server too. It announces the list when the server has come.
    if mark == .awaitingList, !roster.directory.waiters(for: .max, cache: cache.name).contains(where: Self.isCallback) {
      if try await !servers.connectedSubscribers(of: cache).isEmpty { isServerThere = true }
    }
    let serverSince: Int64? = remember(cache) { [isServerThere] memory in
      if isServerThere, memory.serverSinceMilliseconds == nil { memory.serverSinceMilliseconds = now }
      return memory.serverSinceMilliseconds
    }
    return mark.holdsSizeLimit(serverSince: serverSince, at: now)
  }

  private static func isCallback(_ name: String) -> Bool { SubscriberRole(name).callback != nil }

  private func waitsForReports(of cache: SidecarCache) -> Bool {
    let now: Int64 = context.clock.monotonicMilliseconds()
    if takeComparison(of: cache) { remember(cache) { $0.comparedMilliseconds = now } }
    guard let compared = remember(cache, { $0.comparedMilliseconds }) else { return false }
    return .milliseconds(now - compared) < Self.reportPatience
  }

  /// Returns true once after the first list: the size and the order that the keeper has may be from before its end.
  private func takeComparison(of cache: SidecarCache) -> Bool {
    let isNews: Bool = cache.firstList.withLock { exchange(&$0, with: .none) == .compared }
    guard isNews else { return false }
    counts.countAgain(cache)
    orders.drop(orderOf: cache)
    context.limitsAreDue.ring()
    return true
  }
}
