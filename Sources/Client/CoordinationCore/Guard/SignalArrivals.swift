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
    var sightings: Set<SignalReach> = [.wrapper]
    /// What the signal's sender proves, if the sightings agree.
    var provenReach = SignalReach.wrapper
    /// The sender has not picked Leasehold's processes, so the signal has gone as far as it seems.
    var hasReachedProbe = false
    var isFollowedByResume = false

    /// How far the signal seems to have gone. The sender may also have picked only the processes that have seen it.
    private var reach: SignalReach {
      guard sightings.isSuperset(of: [.wrapper, .group]) else { return .wrapper }
      return sightings.contains(.everyone) ? .everyone : .group
    }

    var isInDoubt: Bool { reach > provenReach && !hasReachedProbe }

    /// An older sudo drops a signal whose sender is in its own process group, and the command of another user does not
    /// get it either. So the probe proves nothing for a sudo that was running then.
    func isInDoubt(for process: Descendants.Process) -> Bool {
      let mayHaveDropped = process.mayBeSudo && process.startedBy <= time
      return mayHaveDropped ? reach > provenReach : isInDoubt
    }

    /// When a command that only seems to have got the signal gets it from the guard.
    var endOfPatience: MonotonicTime { time.advanced(byMilliseconds: doubt.patienceMilliseconds) }

    private var doubt: SignalDoubt {
      SignalDoubt(
        looksLikeGroup: reach == .group, isInterrupt: signal == .interrupt, isFollowedByResume: isFollowedByResume)
    }

    /// A process that has started after a signal to the group may be the clean-up for that very signal.
    func hasMissed(_ process: Descendants.Process) -> Bool {
      switch reach {
      case .wrapper: true
      case .group: !process.isInGroup && process.startedBy <= time
      case .everyone: false
      }
    }
  }

  /// systemd and `timeout` signal the wrapper first, and the other processes after it.
  static let gatheringMilliseconds: Int64 = 200
  /// The wrapper's report takes longer, and never comes if the sender has left the wrapper out.
  private static let reportPatienceMilliseconds: Int64 = 2_000

  private var open: [(arrival: Arrival, end: MonotonicTime)] = []

  var nextDeadline: MonotonicTime? { open.map(\.end).min() }

  func hasAny(of signals: Set<Signal>) -> Bool { open.contains { signals.contains($0.arrival.signal) } }

  mutating func note(_ signal: Signal, reach: SignalReach, isProven: Bool, at now: MonotonicTime) {
    let index = open.firstIndex { $0.arrival.signal == signal } ?? open.endIndex
    if index == open.endIndex {
      let arrival = Arrival(signal: signal, time: now, sightings: [])
      open.append((arrival, now.advanced(byMilliseconds: Self.reportPatienceMilliseconds)))
    }
    if isProven { open[index].arrival.provenReach = max(open[index].arrival.provenReach, reach) }
    // A sender that repeats its signal must not put it off for ever.
    let isNew = open[index].arrival.sightings.insert(reach).inserted
    let isReported = open[index].arrival.sightings.contains(.wrapper)
    if isNew, isReported { open[index].end = now.advanced(byMilliseconds: Self.gatheringMilliseconds) }
  }

  mutating func noteAtProbe(_ signal: Signal) {
    for index in open.indices where open[index].arrival.signal == signal { open[index].arrival.hasReachedProbe = true }
  }

  /// Removes and returns the arrivals whose time is over.
  mutating func takeComplete(at now: MonotonicTime) -> [Arrival] {
    // Signals that are pending together are handled in any order.
    if hasAny(of: [.resume]) {
      for index in open.indices { open[index].arrival.isFollowedByResume = true }
    }
    defer { open.removeAll { $0.end <= now } }
    return open.filter { $0.end <= now }.map(\.arrival)
  }
}
