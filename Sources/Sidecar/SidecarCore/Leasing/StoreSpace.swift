/// A node's use of its quota.
package struct StoreSpace: Hashable, Sendable {
  private static let warningPercent: Int64 = 80

  package var usedBytes: Int64
  package var quotaBytes: Int64
  /// The alarm NOSPACE stands.
  package var hasAlarm: Bool
  /// The additions that were refused since the start.
  package var refusedCount: Int64

  package init(usedBytes: Int64, quotaBytes: Int64, hasAlarm: Bool = false, refusedCount: Int64 = 0) {
    self.usedBytes = usedBytes
    self.quotaBytes = quotaBytes
    self.hasAlarm = hasAlarm
    self.refusedCount = refusedCount
  }

  package var warningBytes: Int64 { quotaBytes / 100 * Self.warningPercent }
}
