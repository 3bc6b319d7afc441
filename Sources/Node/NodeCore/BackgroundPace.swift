import Primitives

/// Paces the work for which no caller waits: the expiry of due leases, and the evictions and removals of a sidecar. It
/// goes through the log in steps, one at a time.
///
/// A step has as many leases and keys as can be applied in a certain time, by their measured cost. Without callers,
/// steps follow each other. While callers are served, steps are short and a pause follows each, so a put waits for one
/// step at most. After the pause, a step goes to the log together with the next request: a write of its own would delay
/// requests that come meanwhile. If callers keep the thread busy for more than half of the time, steps are longer, so
/// that background work always gets its share. A backlog that lasts gives way less and less, and in the end not at all.
///
/// Durations are processor time of the thread. It may be suspended at any time, and then neither its steps nor its
/// callers are the reason.
package struct BackgroundPace: Sendable {
  /// The cost of a lease or key differs between the kinds.
  package enum Kind: Int, CaseIterable, Sendable {
    case expiry, proposal
  }

  /// Time to apply a step while callers are served.
  package static let stepNanoseconds: Int64 = 500_000
  /// The same for a sidecar's step on a fast log, right after a request. The sidecar works about as long again before and
  /// after each step, and a thread that a request wakes often waits for the processor until that work ends. On a slower
  /// log, the step grows to half of the time that a request waits for the log anyway.
  package static let shortStepNanoseconds: Int64 = 200_000
  /// Steps are that short for this time after a request.
  package static let shortStepsMilliseconds: Int64 = 50
  /// Time to apply a step while there are no callers.
  package static let openStepNanoseconds: Int64 = 2_000_000
  /// The same if callers keep the thread busy, or if the backlog has lasted for `maxBacklogMilliseconds`.
  package static let longestStepNanoseconds: Int64 = 4_000_000
  /// While callers are served, a step is followed by a pause of this factor times the duration of applying it, less the
  /// time that the step has waited for the log: the thread was free for callers then, too.
  package static let restFactor: Int64 = 2
  /// A step that is due waits for a request for this time, and then goes alone.
  package static let companyNanoseconds: Int64 = 1_500_000
  /// It does not wait if the last request is older than this: the next one may be far away.
  package static let frequentMilliseconds: Int64 = 5
  /// A caller is likely to send its next request within this time.
  package static let callersStayMilliseconds: Int64 = 500
  /// Callers count as present for this time for each request of a series, up to `callersStayMilliseconds`. Single
  /// requests come all the time, also from the node's own sidecar, and do not mean that more will follow.
  package static let stayPerRequestMilliseconds: Int64 = 100
  /// Leases that are due may be late by this time because of callers, and then no longer give way.
  package static let maxBacklogMilliseconds: Int64 = 10_000
  /// From this age of a backlog on, it gives way less and less.
  package static let patientMilliseconds: Int64 = 5_000
  /// Each step costs a write to the log, so smaller ones would not shorten the delay.
  package static let minUnits = 64
  package static let maxUnits = Limits.maxExpiredUnitsPerCommand

  /// Steps that are further apart than this do not belong to the same backlog.
  private static let gapMilliseconds: Int64 = 100
  /// A step that waits long for the log raises `logWaitNanoseconds` by this much at most.
  private static let logWaitRiseNanoseconds: Int64 = 10_000

  /// Time of the next step at the earliest, if the log is written in any case.
  package private(set) var nextStep = MonotonicTime(nanoseconds: 0)
  /// The same for a step that needs a write of its own.
  package private(set) var nextLoneStep = MonotonicTime(nanoseconds: 0)
  /// The kind of the last step, so that the kinds take turns.
  package private(set) var lastKind: Kind?
  /// The end of the last step, by the clock and by the processor time of the thread.
  private var lastEnd: (time: MonotonicTime, threadNanoseconds: Int64)?
  private var threadNanoseconds: Int64 = 0
  private var costs = [UnitCost](repeating: UnitCost(), count: Kind.allCases.count)
  private var lastCaller: MonotonicTime?
  /// Callers count as present for this time after `lastCaller`.
  private var stayMilliseconds: Int64 = 0
  /// The shortest time that recent steps have waited for the log.
  private var logWaitNanoseconds = 2 * BackgroundPace.stepNanoseconds
  /// Time since which more leases have been due than fit into one step.
  private var backlogSince: MonotonicTime?

  package init() {}

  /// Whether a step has ended recently, so that the thread's time matters.
  package func isUnderWay(at now: MonotonicTime) -> Bool {
    lastEnd.map { now < $0.time.advanced(byMilliseconds: Self.gapMilliseconds) } ?? false
  }

  /// Takes the processor time that the thread has used in its life.
  package mutating func note(threadNanoseconds: Int64) { self.threadNanoseconds = threadNanoseconds }

  /// A caller has sent a request.
  package mutating func noteCaller(at now: MonotonicTime) {
    if !hadCaller(withinMilliseconds: Self.callersStayMilliseconds, at: now) { stayMilliseconds = 0 }
    stayMilliseconds = min(stayMilliseconds + Self.stayPerRequestMilliseconds, Self.callersStayMilliseconds)
    lastCaller = now
  }

  /// - Parameter isBehind: whether more leases are due than fit into the step that begins now.
  package mutating func noteBacklog(_ isBehind: Bool, at now: MonotonicTime) {
    backlogSince = isBehind ? backlogSince ?? now : nil
  }

  /// The number of leases and keys for a step that begins now.
  package func units(of kind: Kind, at now: MonotonicTime) -> Int {
    let units = Int(duration(of: kind, at: now) * UnitCost.scale / costs[kind.rawValue].scaledNanoseconds)
    return min(max(units, Self.minUnits), Self.maxUnits)
  }

  /// Call it when a step has been applied, after `note(threadNanoseconds:)`.
  /// - Parameters:
  ///   - units: the leases and keys in the step.
  ///   - nanoseconds: the duration of applying the step.
  ///   - logNanoseconds: the time from its proposal until it could be applied.
  package mutating func noteStep(
    of kind: Kind, units: Int, took nanoseconds: Int64, behindLog logNanoseconds: Int64 = 0, at end: MonotonicTime
  ) {
    costs[kind.rawValue].note(units: units, took: nanoseconds)
    logWaitNanoseconds = min(logNanoseconds, logWaitNanoseconds + Self.logWaitRiseNanoseconds)
    lastKind = kind
    lastEnd = (end, threadNanoseconds)
    let patience = patience(at: end)
    let rest = patience.share(of: Self.restFactor * min(nanoseconds, Self.longestStepNanoseconds)) - logNanoseconds
    nextStep = MonotonicTime(nanoseconds: end.nanoseconds + max(rest, 0))
    let isFrequent = hadCaller(withinMilliseconds: Self.frequentMilliseconds, at: end)
    let wait = isFrequent ? patience.share(of: Self.companyNanoseconds) : 0
    nextLoneStep = MonotonicTime(nanoseconds: nextStep.nanoseconds + wait)
  }

  private func duration(of kind: Kind, at now: MonotonicTime) -> Int64 {
    guard isServing(at: now) else { return Self.openStepNanoseconds }
    let least =
      Self.longestStepNanoseconds
      - patience(at: now).share(of: Self.longestStepNanoseconds - patientDuration(of: kind, at: now))
    guard let lastEnd, isUnderWay(at: now) else { return least }
    let spentOnCallers = threadNanoseconds - lastEnd.threadNanoseconds
    return min(max(spentOnCallers, least), Self.longestStepNanoseconds)
  }

  /// The duration of a step that gives way to callers completely.
  private func patientDuration(of kind: Kind, at now: MonotonicTime) -> Int64 {
    guard kind == .proposal, hadCaller(withinMilliseconds: Self.shortStepsMilliseconds, at: now) else {
      return Self.stepNanoseconds
    }
    return min(max(logWaitNanoseconds / 2, Self.shortStepNanoseconds), Self.stepNanoseconds)
  }

  /// Whether callers have sent requests recently.
  package func isServing(at now: MonotonicTime) -> Bool { hadCaller(withinMilliseconds: stayMilliseconds, at: now) }

  private func hadCaller(withinMilliseconds milliseconds: Int64, at now: MonotonicTime) -> Bool {
    lastCaller.map { now < $0.advanced(byMilliseconds: milliseconds) } ?? false
  }

  private func patience(at now: MonotonicTime) -> Patience {
    guard isServing(at: now) else { return Patience(leftMilliseconds: 0) }
    let age = backlogSince.map { (now.nanoseconds - $0.nanoseconds) / 1_000_000 } ?? 0
    return Patience(leftMilliseconds: Self.maxBacklogMilliseconds - age)
  }
}

/// How far background work gives way to callers: completely, then less and less, in the end not at all.
private struct Patience {
  private static let wholeMilliseconds = BackgroundPace.maxBacklogMilliseconds - BackgroundPace.patientMilliseconds

  var leftMilliseconds: Int64

  func share(of nanoseconds: Int64) -> Int64 {
    nanoseconds * min(max(leftMilliseconds, 0), Self.wholeMilliseconds) / Self.wholeMilliseconds
  }
}

/// The measured time to apply one lease or key, smoothed.
private struct UnitCost: Sendable {
  /// Fractions of a nanosecond are kept.
  static let scale: Int64 = 16
  private static let first: Int64 = 2_000 * scale
  private static let range = 100 * scale...100_000 * scale
  private static let smoothing: Int64 = 4

  private(set) var scaledNanoseconds = first

  /// One measurement may be far off, for example because of a page fault. It changes the cost by a quarter at most.
  mutating func note(units: Int, took nanoseconds: Int64) {
    guard units > 0 else { return }
    let measured = min(max(nanoseconds * Self.scale / Int64(units), 0), 2 * scaledNanoseconds)
    let next = scaledNanoseconds + (measured - scaledNanoseconds) / Self.smoothing
    scaledNanoseconds = min(max(next, Self.range.lowerBound), Self.range.upperBound)
  }
}
