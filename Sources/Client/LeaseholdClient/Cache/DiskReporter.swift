import LeaseholdClientCore
import Logging
import Primitives
import TextFormats

/// Reports the disk's space. It runs between two rounds, so the count of deleted bytes covers all answers that the sidecar has.
struct DiskReporter {
  private struct Measurement {
    let call: StoreCalls.Call<DiskSpace?>
    let deletedBytes: Int
  }

  private static let policyCheckMilliseconds: Int64 = 60_000

  private let context: CacheContext
  private var running: Measurement?
  /// Nil if no further warning is wanted.
  private var policyCheck: Interval?

  init(context: CacheContext, checksPolicy: Bool = true) {
    self.context = context
    policyCheck = checksPolicy ? Interval() : nil
  }

  mutating func report(atMilliseconds now: Int64) async {
    guard let deletedBytes = context.state.change({ $0.isSubscribed ? $0.deletedBytes : nil }) else { return }
    if running == nil {
      let call = context.store.measure()
      running = Measurement(call: call, deletedBytes: deletedBytes)
      await call.wait(atMost: .seconds(StoreCalls.reportWaitSeconds)) { $0 != nil }
    }
    guard let measurement = running, let result = measurement.call.change({ $0 }) else { return }
    running = nil
    // A late measurement does not show what the deletions since its start have freed.
    guard measurement.deletedBytes == deletedBytes, case .success(let space) = result else { return }
    do {
      if let space {
        for warning in try await context.calls.report(space, deletedBytes: deletedBytes) { noteRefusal(warning) }
      } else if policyCheck?.restart(after: Self.policyCheckMilliseconds, at: now) == true {
        try await warnIfDiskIsNeeded()
      }
    } catch {
      // The poller reports an outage.
      if !error.isPassing { noteRefusal(error.description) }
    }
  }

  private mutating func warnIfDiskIsNeeded() async throws(LeaseholdError) {
    guard let minimum = try await context.calls.policy()["size"]?.text("free") else { return }
    policyCheck = nil
    context.problems.logger.warning(
      """
      the cache should keep \(minimum) of its disk free, but the store does not measure the disk. \
      Give it the method `func diskSpace() async throws -> DiskSpace?`, with exactly this result type
      """)
  }

  private func noteRefusal(_ reason: String) {
    context.problems.note("the disk's report does not count", reason: reason, level: .warning)
  }
}
