import Primitives

extension MonotonicTime {
  private static let origin = ContinuousClock.now

  /// This clock includes the time for which the machine sleeps, so a deadline that passes meanwhile has passed when it
  /// wakes.
  static var now: MonotonicTime { MonotonicTime(.now) }

  package init(_ instant: ContinuousClock.Instant) {
    let (seconds, attoseconds) = (instant - Self.origin).components
    self.init(nanoseconds: seconds * 1_000_000_000 + attoseconds / 1_000_000_000)
  }

  /// The same moment as an instant of `ContinuousClock`.
  package var instant: ContinuousClock.Instant { Self.origin.advanced(by: .nanoseconds(nanoseconds)) }
}

extension Duration {
  /// Varied at random between 75 % and 125 %, so that many clients do not act at the same time.
  package var jittered: Duration { self * Double.random(in: 0.75...1.25) }
}

/// Runs to its end even if the caller's task is cancelled, for requests that must be sent before the caller ends.
func shielded<Result: Sendable>(_ body: @escaping @Sendable () async -> Result) async -> Result {
  await Task { await body() }.value
}
