/// The callbacks that have not subscribed to evictions, because their sockets have never had a listener. They still send their
/// reports, so that `doctor` can tell of them.
package struct WaitingCallbacks: Sendable {
  /// A callback reports every second.
  private static let memoryMilliseconds: Int64 = 5_000
  private static let maxCount = 4_000

  private var reports: [String: (report: CallbackReport, atMilliseconds: Int64)] = [:]

  package init() {}

  package mutating func note(_ report: CallbackReport, of name: String, at now: Int64) {
    if reports[name] == nil {
      reports = reports.filter { contains($0.key, at: now) }
      guard reports.count < Self.maxCount else { return }
    }
    reports[name] = (report, now)
  }

  package mutating func remove(_ name: String) { reports[name] = nil }

  package func contains(_ name: String, at now: Int64) -> Bool {
    reports[name].map { now - $0.atMilliseconds < Self.memoryMilliseconds } ?? false
  }

  /// By name.
  package func reports(of cache: String, at now: Int64) -> [String: CallbackReport] {
    reports.filter { SubscriberRole($0.key).callback?.cache == cache && contains($0.key, at: now) }.mapValues(\.report)
  }
}
