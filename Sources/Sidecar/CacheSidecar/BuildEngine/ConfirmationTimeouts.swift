import Keyspace
import Logging
import SidecarCore

/// Times out confirmations, on the evictor. Usually the end of a lease says when. After a downtime the lease is late, so
/// each confirmation has a timer too. The scan (at the start, after every interruption, hourly) finds what both have missed.
struct ConfirmationTimeouts: Sendable {
  /// A timer leaves the lease this long to come first.
  private static let graceMilliseconds: Int64 = 500

  let context: SidecarContext
  let confirmations: Confirmations
  let logger: Logger

  /// Scans, and then watches from the revision of the scan on, until something fails.
  func follow() async throws {
    let found = try await confirmations.scan()
    var timers: [String: Task<Void, Never>] = [:]
    defer { for timer in timers.values { timer.cancel() } }
    for (id, remaining) in found.remainingMilliseconds { timers[id] = startTimer(of: id, remaining: remaining) }
    let prefix = context.layout.allConfirmationMarkers
    for try await batch in context.store.watch(prefix: prefix, from: found.revision + 1, telling: .changes) {
      for event in batch.events {
        guard let id = event.record.name(behind: prefix) else { continue }
        timers.removeValue(forKey: id)?.cancel()
        if let remaining = try await settle(id) { timers[id] = startTimer(of: id, remaining: remaining) }
      }
    }
    throw SidecarStoreError.unavailable("the watch on confirmations has ended")
  }

  /// Nil if the next scan comes first.
  private func startTimer(of id: String, remaining: Int64) -> Task<Void, Never>? {
    guard remaining <= context.store.limits.rescanMilliseconds else { return nil }
    return Task {
      var next: Int64? = remaining
      await context.clock.retrying("a confirmation could not be timed out; trying again", logger) {
        while let time = next {
          try await context.clock.sleep(time + Self.graceMilliseconds)
          next = 0
          next = try await settle(id)
        }
      }
    }
  }

  /// Returns the time that the confirmation has left by the wall clock, if it stays open.
  private func settle(_ id: String) async throws(SidecarStoreError) -> Int64? {
    let (stored, clock) = try await confirmations.settle(id)
    guard stored.isOpen, case .running(let remaining) = clock.standing(of: stored) else { return nil }
    return remaining
  }
}
