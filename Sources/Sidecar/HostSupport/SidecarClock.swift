@_exported import SystemCalls

/// The sidecar's two clocks, in milliseconds. Neither decides deadlines. These follow the store's lease clock or, if
/// the store has none, the store clock, which is derived from monotonic clocks.
package struct SidecarClock: Sendable {
  /// Throws when the task is cancelled.
  package typealias Wait = @Sendable (_ milliseconds: Int64) async throws -> Void

  /// Never goes back, and includes the time for which the machine was suspended, because leases elsewhere went on in
  /// that time. It measures the renewal window.
  package var monotonicMilliseconds: @Sendable () -> Int64
  /// Milliseconds since 1970, for output to users.
  package var wallMilliseconds: @Sendable () -> Int64
  /// Waits until the monotonic clock has advanced by this time.
  package var sleep: Wait = Self.realWait
  /// Waits between two polls or attempts. Nothing depends on the length, so a test that moves the clocks by hand lets
  /// it pass in real time.
  package var pause: Wait = Self.realWait
  /// For IDs and the jitter of pauses. The simulator replaces it along with the time.
  package var random: @Sendable () -> UInt64 = { .random(in: .min ... .max) }
  /// Nil unless the store is a node in this process.
  package var gate: IdleGate?
  /// Only the system's clock has one.
  private var ticker: Ticker?

  /// The interval of the tasks that poll.
  package static let tickMilliseconds: Int64 = 1_000
  private static let realWait: Wait = { try await Task.sleep(for: .milliseconds($0)) }

  package init(
    monotonicMilliseconds: @escaping @Sendable () -> Int64, wallMilliseconds: @escaping @Sendable () -> Int64
  ) {
    self.monotonicMilliseconds = monotonicMilliseconds
    self.wallMilliseconds = wallMilliseconds
  }

  package static let system = {
    var clock = SidecarClock(
      monotonicMilliseconds: SystemCalls.monotonicMilliseconds, wallMilliseconds: SystemCalls.wallMilliseconds)
    clock.ticker = Ticker(intervalMilliseconds: tickMilliseconds)
    return clock
  }()

  /// Whether no other sidecar can be using the store.
  package var isAlone: Bool { gate?.isAlone() == true }

  /// Waits for an event or the next round of housekeeping if the sidecar is idle. Returns false at once if it is not.
  package func waitIfIdle() async throws -> Bool { try await gate?.wait(at: monotonicMilliseconds()) == true }

  /// Like `pause`, unless the sidecar is idle.
  package func pauseBetweenPolls(_ milliseconds: Int64) async throws {
    if try await !waitIfIdle() { try await pause(milliseconds) }
  }

  /// Like `sleep`, for at most `tickMilliseconds`, unless the sidecar is idle.
  package func sleepUntilTick() async throws { try await tick(sleep) }

  /// The same with `pause`.
  package func pauseUntilTick() async throws { try await tick(pause) }

  private func tick(_ wait: Wait) async throws {
    if try await waitIfIdle() { return }
    if let ticker { try await ticker.wait() } else { try await wait(Self.tickMilliseconds) }
  }
}
