import Primitives

/// The lease clock as the leader reads it: its value when this leadership became ready, plus the monotonic time since
/// then. Followers learn it from the leader's beats. Without beats, the clock stands at the last applied value.
///
/// A leadership is ready when the first entry of its term has been applied. By then all earlier stamps are known, so
/// the clock continues from the last leader's last stamp, and the time without a leader is not counted.
package struct LeaderClock: Sendable {
  private enum Phase {
    case standing(LeaseClock)
    /// Another member leads and has reported its clock.
    case followed(base: LeaseClock, since: MonotonicTime, until: MonotonicTime)
    case running(base: LeaseClock, since: MonotonicTime)
  }

  private var phase = Phase.standing(.zero)

  package init() {}

  package mutating func start(from base: LeaseClock, at now: MonotonicTime) {
    phase = .running(base: base, since: now)
  }

  /// This member has stepped down: the clock stands at the last applied value.
  package mutating func stop(at applied: LeaseClock) {
    phase = .standing(applied)
  }

  /// Follows the leader's clock. It continues for `validMilliseconds` and then stands, because there may be no leader
  /// any more.
  package mutating func follow(_ told: LeaseClock, at now: MonotonicTime, validMilliseconds: Int64) {
    phase = .followed(base: told, since: now, until: now.advanced(byMilliseconds: validMilliseconds))
  }

  package var isRunning: Bool {
    if case .running = phase { true } else { false }
  }

  package func read(at now: MonotonicTime) -> LeaseClock {
    switch phase {
    case .standing(let clock): clock
    case .followed(let base, let since, let until): Self.clock(base, since, min(now, until))
    case .running(let base, let since): Self.clock(base, since, now)
    }
  }

  private static func clock(_ base: LeaseClock, _ since: MonotonicTime, _ now: MonotonicTime) -> LeaseClock {
    base.advanced(byMilliseconds: (now.nanoseconds - since.nanoseconds) / 1_000_000)
  }

  /// The latest deadline that has certainly passed. Stamps and deadlines are rounded down to milliseconds. So a lease
  /// that was stamped late in its millisecond lives almost one millisecond longer than the difference of the stamps.
  package func latestPassedDeadline(at now: MonotonicTime) -> LeaseClock {
    read(at: now).advanced(byMilliseconds: -Self.stampMilliseconds)
  }

  /// The time at which a deadline will certainly have passed, for timers; nil while the clock stands.
  package func end(of deadline: LeaseClock) -> MonotonicTime? {
    moment(of: deadline.advanced(byMilliseconds: Self.stampMilliseconds))
  }

  /// The precision of a stamp.
  private static let stampMilliseconds: Int64 = 1

  /// The time at which the clock will show `clock`; nil while it stands.
  private func moment(of clock: LeaseClock) -> MonotonicTime? {
    guard case .running(let base, let since) = phase else { return nil }
    let (delta, overflow) = clock.milliseconds.subtractingReportingOverflow(base.milliseconds)
    guard !overflow, delta < Int64.max / 2_000_000 else { return nil }
    return since.advanced(byMilliseconds: delta)
  }
}
