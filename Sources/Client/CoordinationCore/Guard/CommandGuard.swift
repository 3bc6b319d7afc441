import Primitives

/// Decides which signals the processes of a guarded command get, and when the guard exits. The wrapper releases its lock
/// only after that exit.
///
/// Orders, signals and ends are only noted, and bring `nextDeadline` forward. All decisions are made at `deadline`, which
/// comes with the list of processes. So a guard that was suspended knows all later orders before it acts.
package struct CommandGuard: Sendable {
  package enum Purpose: String, CaseIterable, Sendable {
    /// `lock`: the next holder must not start beside what a failed command has left.
    case lock
    /// `elect` and `service register`
    case server
    /// `pipeline run`: a request to stop has a deadline, like a cancel.
    case job
  }

  package enum Event: Sendable {
    case order(GuardOrder)
    /// The reach is proven if the sender is known to signal all of these processes.
    case signal(Signal, SignalReach, isProven: Bool = false)
    /// The signal has also reached a process in the group that is not Leasehold's.
    case signalOfProbe(Signal)
    case commandStarted(id: Int32)
    /// The code is a shell's. A command that cannot be started ends too.
    case commandEnded(code: Int32)
    case orphanEnded
    case wrapperEnded
    /// The first event of a guard that takes the place of a killed one. It exits with this code.
    case takeover(Handover, code: Int32)
    case deadline(Descendants)
  }

  package enum Action: Hashable, Sendable {
    case start
    /// In doubt, the process may have got the signal from its sender already.
    case send(Signal, to: Descendants.Process, isInDoubt: Bool = false)
    case say(Notice)
    case exit(code: Int32)
  }

  package enum Notice: Hashable, Sendable {
    case overdue
    case guardKilled
    case wrapperEnded
    case waiting(for: [Descendants.Process], milliseconds: Int64)
    case leaving([Descendants.Process])
    case killing([Descendants.Process])
    case outOfReach([Descendants.Process])
  }

  /// What another process needs to finish the guard's work. Each field is one word, so a kill leaves none half written.
  package struct Handover: Sendable {
    var killAt = never
    /// When all processes were asked to stop.
    var askedAt = never

    package init() {}
  }

  enum Command {
    case forbidden
    case allowed
    case running(id: Int32)
    case ended(code: Int32, at: MonotonicTime)

    var hasEnded: Bool {
      guard case .ended = self else { return false }
      return true
    }
  }

  private enum State {
    case undisturbed
    /// The command has got SIGHUP. If it fails now, that was a request to stop.
    case hungUp(SignalArrivals.Arrival)
    /// All processes have got a signal from outside. The lease goes on, and the exit code is the command's.
    case asked(at: MonotonicTime, killAt: MonotonicTime)
    /// The guard is to stop the command, and has not sent SIGTERM yet.
    case ordered(killAt: MonotonicTime)
    case stopping(killAt: MonotonicTime)
    case killing(since: MonotonicTime, code: Int32?)
    case over
  }

  /// The exit code if the guard has stopped the command.
  package static let stoppedCode: Int32 = 75
  /// The usual time between a request to stop and SIGKILL.
  package static let graceMilliseconds: Int32 = 10_000
  /// The longest wait for processes that have outlived the command.
  package static let leftoverMilliseconds: Int64 = 300_000
  /// Nothing reports that a process has begun a session of its own.
  private static let leftoverPollMilliseconds: Int64 = 500
  private static let never = MonotonicTime(nanoseconds: .max)

  private let purpose: Purpose
  /// The time between a request to stop and SIGKILL.
  private let killAfterMilliseconds: Int64
  /// The signals that can stop the command, without those that the caller has set to be ignored.
  private let stoppingSignals: Set<Signal>
  private var command = Command.forbidden
  private var state = State.undisturbed
  private var lease = (stopAt: never, killAt: never)
  private var arrivals = SignalArrivals()
  /// The latest request to stop, and earlier ones that are still in doubt.
  private var deliveries: [StopDelivery] = []
  /// When the command gets a SIGHUP that it may have missed.
  private var hangupAt = never
  private var codeAfterStop = stoppedCode
  private var rounds = KillRounds()
  private var lookAt = never
  private var namingAt = never

  package init(_ purpose: Purpose, ignoring ignored: Set<Signal>, killAfterMilliseconds: Int32 = graceMilliseconds) {
    self.purpose = purpose
    self.killAfterMilliseconds = Int64(killAfterMilliseconds)
    stoppingSignals = Signal.requests.union([.hangup]).subtracting(ignored)
  }

  /// When the event `deadline` is due.
  package var nextDeadline: MonotonicTime {
    let signalTimes = [arrivals.nextDeadline, hangupAt] + deliveries.map(\.nextDeadline)
    return signalTimes.compactMap(\.self).reduce(min(lookAt, lease.stopAt), min)
  }

  package func handover(at now: MonotonicTime) -> Handover {
    var handover = Handover()
    switch state {
    case .undisturbed, .hungUp, .over: break
    case .ordered(let killAt): handover.killAt = killAt
    case .asked(let time, let killAt):
      handover.killAt = killAt
      handover.askedAt = time
    case .stopping(let killAt), .killing(let killAt, _):
      handover.killAt = killAt
      handover.askedAt = now
    }
    handover.killAt = min(handover.killAt, lease.killAt)
    if deliveries.contains(where: { $0.nextDeadline != nil }) { handover.askedAt = Self.never }
    return handover
  }

  package mutating func handle(_ event: Event, at now: MonotonicTime, _ output: inout [Action]) {
    if case .over = state { return }
    switch event {
    case .order(let order): obey(order, at: now, &output)
    case .signal(let signal, let reach, let isProven): note(signal, reach, isProven: isProven, at: now, &output)
    case .signalOfProbe(let signal): arrivals.noteAtProbe(signal)
    case .commandStarted(let id): command = .running(id: id)
    case .commandEnded(let code):
      // An orphan may have got the command's ID.
      if case .ended = command { return }
      command = .ended(code: code, at: now)
      namingAt = now.advanced(byMilliseconds: Self.leftoverPollMilliseconds)
      lookAt = now
    case .orphanEnded:
      if case .ended = command { lookAt = now }
    case .wrapperEnded:
      output.append(.say(.wrapperEnded))
      stop(killAt: killTime(after: now), at: now)
    case .takeover(let handover, let code): takeOver(handover, code: code, at: now, &output)
    case .deadline(let descendants): decide(descendants, at: now, &output)
    }
  }

  // MARK: Orders and signals

  private mutating func obey(_ order: GuardOrder, at now: MonotonicTime, _ output: inout [Action]) {
    switch order {
    case .free: allowStart(at: now)
    case .until(let stopAt, let killAt):
      if followsLease { lease = (min(stopAt, killAt), killAt) }
      allowStart(at: now)
    case .stop(let grace): stop(killAt: now.advanced(byMilliseconds: Int64(grace)), at: now)
    case .signal(let signal): note(signal, .wrapper, isProven: true, at: now, &output)
    }
  }

  private var followsLease: Bool {
    switch state {
    case .undisturbed, .hungUp, .asked: true
    case .ordered, .stopping, .killing, .over: false
    }
  }

  private mutating func allowStart(at now: MonotonicTime) {
    guard case .forbidden = command else { return }
    command = .allowed
    lookAt = now
  }

  private mutating func note(
    _ signal: Signal, _ reach: SignalReach, isProven: Bool, at now: MonotonicTime, _ output: inout [Action]
  ) {
    switch command {
    case .running, .ended: arrivals.note(signal, reach: reach, isProven: isProven, at: now)
    case .forbidden, .allowed:
      if stoppingSignals.contains(signal) { exit(signal.exitCode, &output) }
    }
  }

  private mutating func takeOver(_ handover: Handover, code: Int32, at now: MonotonicTime, _ output: inout [Action]) {
    output.append(.say(.guardKilled))
    handle(.commandEnded(code: code), at: now, &output)
    codeAfterStop = code
    lease.killAt = handover.killAt
    if handover.askedAt != Self.never { state = .asked(at: handover.askedAt, killAt: handover.killAt) }
    stop(killAt: killTime(after: now), at: now)
  }

  private mutating func stop(killAt wanted: MonotonicTime, at now: MonotonicTime) {
    let killAt = min(wanted, lease.killAt)
    lease.stopAt = Self.never
    lookAt = now
    switch state {
    case .undisturbed, .hungUp: state = .ordered(killAt: killAt)
    // Many tools take a second signal during their clean-up as the order to abort it.
    case .asked(let time, let earlier) where now <= killTime(after: time):
      state = .stopping(killAt: min(killAt, earlier))
    case .asked(_, let earlier), .ordered(let earlier): state = .ordered(killAt: min(killAt, earlier))
    case .stopping(let earlier): state = .stopping(killAt: min(killAt, earlier))
    case .killing, .over: break
    }
  }

  private func killTime(after request: MonotonicTime) -> MonotonicTime {
    request.advanced(byMilliseconds: killAfterMilliseconds)
  }

  private static func graceEnd(after time: MonotonicTime) -> MonotonicTime {
    time.advanced(byMilliseconds: Int64(graceMilliseconds))
  }

  // MARK: Decisions

  private mutating func decide(_ descendants: Descendants, at now: MonotonicTime, _ output: inout [Action]) {
    if now >= lease.stopAt {
      output.append(.say(.overdue))
      stop(killAt: lease.killAt, at: now)
    }
    if lookAt <= now { lookAt = Self.never }
    switch command {
    case .forbidden where followsLease: return
    case .allowed where followsLease: return output.append(.start)
    case .forbidden, .allowed: return exit(Self.stoppedCode, &output)
    case .running, .ended: break
    }
    if case .ordered(let killAt) = state {
      state = .stopping(killAt: killAt)
      deliver(SignalArrivals.Arrival(signal: .terminate, time: now), to: descendants, &output)
    }
    for arrival in arrivals.takeComplete(at: now) { passOn(arrival, to: descendants, at: now, &output) }
    settleDoubts(about: descendants, at: now, &output)
    if case .ended(let code, let time) = command {
      noteEnd(code: code, endedAt: time, descendants, at: now, &output)
      awaitLeftovers(code: code, endedAt: time, descendants, at: now, &output)
    }
    enforceDeadline(on: descendants, at: now, &output)
  }

  private mutating func passOn(
    _ arrival: SignalArrivals.Arrival, to descendants: Descendants, at now: MonotonicTime, _ output: inout [Action]
  ) {
    let canStop = stoppingSignals.contains(arrival.signal)
    if canStop, arrival.signal != .hangup { return ask(by: arrival, descendants, at: now, &output) }
    guard canStop || arrival.sightings.contains(.wrapper) else { return }
    if let process = runningCommand(among: descendants) {
      if arrival.hasMissed(process) {
        output.append(.send(arrival.signal, to: process))
      } else if canStop, arrival.isInDoubt(for: process) {
        hangupAt = min(hangupAt, arrival.endOfPatience)
      }
    }
    guard canStop else { return }
    switch state {
    case .undisturbed, .hungUp: state = .hungUp(arrival)
    case .asked, .ordered, .stopping, .killing, .over: break
    }
  }

  private mutating func ask(
    by arrival: SignalArrivals.Arrival, _ descendants: Descendants, at now: MonotonicTime, _ output: inout [Action]
  ) {
    switch state {
    case .undisturbed, .hungUp:
      state = .asked(at: now, killAt: purpose == .job ? killTime(after: now) : Self.never)
    case .asked(_, var killAt):
      // The background jobs of a script ignore Ctrl-C. A person who repeats it does not want to wait for minutes.
      if arrival.signal == .interrupt, case .ended = command { killAt = min(killAt, Self.graceEnd(after: now)) }
      state = .asked(at: now, killAt: killAt)
    case .ordered, .stopping, .killing, .over:
      // An outer guard may be stopping for the same cancel or outage.
      if arrival.signal == .terminate { return }
    }
    deliver(arrival, to: descendants, &output)
  }

  private mutating func deliver(
    _ arrival: SignalArrivals.Arrival, to descendants: Descendants, _ output: inout [Action]
  ) {
    deliveries.removeAll { $0.nextDeadline == nil || !arrival.isInDoubt }
    deliveries.append(StopDelivery(arrival, to: descendants, &output))
  }

  private mutating func settleDoubts(about descendants: Descendants, at now: MonotonicTime, _ output: inout [Action]) {
    for index in deliveries.indices { deliveries[index].proceed(with: descendants, command: command, at: now, &output) }
    guard now >= hangupAt else { return }
    hangupAt = Self.never
    guard let process = runningCommand(among: descendants) else { return }
    output.append(.send(.hangup, to: process, isInDoubt: true))
    if case .hungUp = state { state = .hungUp(SignalArrivals.Arrival(signal: .hangup, time: now)) }
  }

  private func runningCommand(among descendants: Descendants) -> Descendants.Process? {
    guard case .running(let id) = command else { return nil }
    return descendants.all.first { $0.id == id }
  }

  // MARK: The end

  private mutating func noteEnd(
    code: Int32, endedAt: MonotonicTime, _ descendants: Descendants, at now: MonotonicTime, _ output: inout [Action]
  ) {
    if case .hungUp(let arrival) = state, code != 0, endedAt <= Self.graceEnd(after: arrival.time) {
      ask(by: arrival, descendants, at: now, &output)
    }
    guard case .asked(let time, let killAt) = state else { return }
    let latest = max(time, endedAt).advanced(byMilliseconds: max(Self.leftoverMilliseconds, killAfterMilliseconds))
    state = .asked(at: time, killAt: min(killAt, latest))
  }

  private mutating func awaitLeftovers(
    code: Int32, endedAt: MonotonicTime, _ descendants: Descendants, at now: MonotonicTime, _ output: inout [Action]
  ) {
    let isAlone = descendants.all.isEmpty && !descendants.hasUnseen
    switch state {
    case .undisturbed, .hungUp:
      // A signal to the group may end the command before the wrapper has reported it.
      if arrivals.hasAny(of: stoppingSignals) { return }
      let wasSignalled = stoppingSignals.contains { $0.exitCode == code }
      let mustWait = wasSignalled || (purpose == .lock && code != 0)
      let left = descendants.all.filter(\.isInSession)
      guard mustWait, !left.isEmpty else { return exit(code, &output) }
      let end = endedAt.advanced(byMilliseconds: Self.leftoverMilliseconds)
      guard now >= end else { return wait(for: left, until: end, at: now, &output) }
      output.append(.say(.leaving(left)))
      exit(code, &output)
    case .asked where isAlone: exit(code, &output)
    case .stopping where isAlone: exit(codeAfterStop, &output)
    case .asked(_, let killAt), .stopping(let killAt): wait(for: descendants.all, until: killAt, at: now, &output)
    case .killing(_, let ownCode) where descendants.all.isEmpty: exit(ownCode ?? code, &output)
    case .ordered, .killing, .over: break
    }
  }

  private mutating func wait(
    for left: [Descendants.Process], until end: MonotonicTime, at now: MonotonicTime, _ output: inout [Action]
  ) {
    guard now < end else { return }
    lookAt = min(lookAt, end, now.advanced(byMilliseconds: Self.leftoverPollMilliseconds))
    guard now >= namingAt, !left.isEmpty else { return }
    namingAt = Self.never
    output.append(.say(.waiting(for: left, milliseconds: end.milliseconds - now.milliseconds)))
  }

  private mutating func enforceDeadline(on descendants: Descendants, at now: MonotonicTime, _ output: inout [Action]) {
    switch state {
    case .undisturbed, .hungUp, .ordered, .over: return
    case .killing(let killAt, _): lookAt = rounds.enforce(killAt, on: descendants, at: now, &output)
    case .asked(_, let killAt), .stopping(let killAt):
      lookAt = min(lookAt, rounds.enforce(killAt, on: descendants, at: now, &output))
      guard now >= killAt else { return }
      state = .killing(since: killAt, code: followsLease ? nil : codeAfterStop)
      lease.stopAt = Self.never
      if !descendants.all.isEmpty { output.append(.say(.killing(descendants.all))) }
    }
  }

  private mutating func exit(_ code: Int32, _ output: inout [Action]) {
    state = .over
    output.append(.exit(code: code))
  }
}
