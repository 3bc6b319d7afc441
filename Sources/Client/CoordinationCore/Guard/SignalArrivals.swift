import Primitives

/// The processes that a signal has reached without the guard's help.
package enum SignalReach: Comparable, Sendable {
  case wrapper
  /// The wrapper's process group, as from a terminal. The guard is in that group.
  case group
  /// All processes, as from systemd. The guard has a witness in another group.
  case everyone
}

/// Joins the sightings of a signal by the wrapper, the guard and the witness into one arrival.
struct SignalArrivals: Sendable {
  struct Arrival: Sendable {
    let signal: Signal
    let time: MonotonicTime
    var reach: SignalReach

    /// A process that has started after a signal to the group may be the clean-up for that very signal.
    func hasMissed(_ process: Descendants.Process) -> Bool {
      switch reach {
      case .wrapper: true
      case .group: !process.isInGroup && process.startedBy <= time
      case .everyone: false
      }
    }
  }

  private enum Stage {
    /// The wrapper has not reported the signal. If it never does, the signal was not meant for the command.
    case witnessed(until: MonotonicTime)
    case reported(until: MonotonicTime)

    var end: MonotonicTime {
      switch self {
      case .witnessed(let end), .reported(let end): end
      }
    }
  }

  /// systemd and `timeout` signal the wrapper first, and the other processes after it.
  private static let gatheringMilliseconds: Int64 = 200
  private static let reportPatienceMilliseconds: Int64 = 5_000

  private var open: [(arrival: Arrival, stage: Stage)] = []

  var nextDeadline: MonotonicTime? { open.map(\.stage.end).min() }

  func hasAny(of signals: Set<Signal>) -> Bool { open.contains { signals.contains($0.arrival.signal) } }

  mutating func note(_ signal: Signal, reach: SignalReach, at now: MonotonicTime) {
    let witnessed = Stage.witnessed(until: now.advanced(byMilliseconds: Self.reportPatienceMilliseconds))
    let reported = Stage.reported(until: now.advanced(byMilliseconds: Self.gatheringMilliseconds))
    guard let index = open.firstIndex(where: { $0.arrival.signal == signal }) else {
      return open.append((Arrival(signal: signal, time: now, reach: reach), reach == .wrapper ? reported : witnessed))
    }
    open[index].arrival.reach = max(open[index].arrival.reach, reach)
    switch (open[index].stage, reach) {
    // A sender that repeats its signal must not put it off for ever.
    case (.reported, .wrapper): break
    case (.witnessed, .wrapper), (.reported, _): open[index].stage = reported
    case (.witnessed, _): open[index].stage = witnessed
    }
  }

  /// Removes the arrivals whose time is over, and returns those that the wrapper has reported.
  mutating func takeComplete(at now: MonotonicTime) -> [Arrival] {
    defer { open.removeAll { $0.stage.end <= now } }
    return open.compactMap { arrival, stage in
      guard case .reported(let end) = stage, end <= now else { return nil }
      return arrival
    }
  }
}
