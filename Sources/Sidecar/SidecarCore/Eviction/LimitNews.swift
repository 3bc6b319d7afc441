import Primitives

/// Collects the changes of one cache's entries that its limits on space must not miss between two walks.
package struct LimitNews: Sendable {
  /// With more than these, a new walk is cheaper.
  private static let maxArrivals = 200_000

  package var kept = KeptBlobs()
  /// Nil while no `IdleOrder` needs them, and after too many.
  private var arrivals: [IdleOrder.Arrival]?
  private var highBytes = Int64.max

  package init() {}

  /// Takes a committed change. `now` is on the monotonic clock.
  package mutating func note(_ key: Bytes, before: EntryRecord?, after: EntryRecord, at now: @autoclosure () -> Int64) {
    guard after.state == .live, !after.isMissing else { return }
    if let before, before.state != .live { kept.note(key, before: before, after: after, at: now()) }
    guard let count = arrivals?.count, after.sizeBytes > highBytes || after.isFound(replacing: before) else { return }
    guard count < Self.maxArrivals else {
      arrivals = nil
      return
    }
    let used = after.lastUse?.at.wallMilliseconds ?? after.registeredAtMilliseconds
    arrivals?.append(IdleOrder.Arrival(key: key, sizeBytes: after.sizeBytes, usedMilliseconds: used))
  }

  /// Returns the arrivals since the last call, and goes on collecting for this policy. Nil if some may be missing.
  package mutating func takeArrivals(under policy: CachePolicy) -> [IdleOrder.Arrival]? {
    highBytes = policy.ownSize?.highBytes ?? .max
    return exchange(&arrivals, with: [])
  }

  package mutating func stopCollecting() { arrivals = nil }
}

extension EntryRecord {
  /// Whether a listing or an import has added this live entry, or has corrected its size. The blob was there before.
  func isFound(replacing before: EntryRecord?) -> Bool {
    guard state == .live, let lastUse else { return false }
    guard let before else { return lastUse.at.wallMilliseconds < registeredAtMilliseconds }
    let hasNoNewUse = before.lastUse?.at.storeMilliseconds == lastUse.at.storeMilliseconds
    return before.state == .live && before.sizeBytes != sizeBytes && hasNoNewUse
  }
}
