import FreedMemory
import HostSupport

/// Forgets the renewals of caches that are no longer hit, and gives their memory back after a burst.
struct RenewalSweeper {
  /// They take about 3 MB. Fewer are worth neither a wake-up of an idle sidecar nor a call to the system.
  private static let manyRenewals = 40_000
  /// An idle sidecar has its next round within this time anyway.
  private static let roundMilliseconds: Int64 = 60_000
  /// A burst is over when only one in so many of its renewals is left.
  private static let leftShare = 4

  private let context: SidecarContext
  private var peakCount = 0

  init(_ context: SidecarContext) { self.context = context }

  /// Runs until cancelled.
  consuming func run() async {
    while true {
      sweep()
      do { try await waitForNextSweep() } catch { return }
    }
  }

  private var knownCount: Int { context.caches.values.reduce(0) { $0 + $1.knownCount } }

  private mutating func sweep() {
    peakCount = max(peakCount, knownCount)
    for cache in context.caches.values { cache.forgetOld(at: context.clock.monotonicMilliseconds()) }
    let leftCount = knownCount
    guard peakCount >= Self.manyRenewals, leftCount <= peakCount / Self.leftShare else { return }
    peakCount = leftCount
    FreedMemory.giveBackOfTasks()
  }

  private func waitForNextSweep() async throws {
    let full = context.caches.values.filter { $0.knownCount >= Self.manyRenewals }
    let time = full.compactMap(\.emptyAtMilliseconds).min().map { $0 - context.clock.monotonicMilliseconds() }
    guard let time, time < Self.roundMilliseconds else { return try await context.clock.sleepUntilTick() }
    try await context.clock.sleep(max(1, time))
  }
}
