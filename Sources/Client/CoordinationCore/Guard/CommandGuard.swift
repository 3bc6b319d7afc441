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
    case signal(Signal, SignalReach)
    case commandStarted(id: Int32)
    /// The code is a shell's. A command that cannot be started ends too.
    case commandEnded(code: Int32)
    case orphanEnded
    case wrapperEnded
    case deadline(Descendants)
  }

  package enum Action: Hashable, Sendable {
    case start
    case send(Signal, to: Descendants.Process)
    case say(Notice)
    case exit(code: Int32)
  }

  package enum Notice: Hashable, Sendable {
    case overdue
    case wrapperEnded
    case waiting(for: [Descendants.Process], milliseconds: Int64)
    case leaving([Descendants.Process])
    case killing([Descendants.Process])
    case outOfReach([Descendants.Process])
  }

  private enum Command {
    case forbidden
    case allowed
    case running(id: Int32)
    case ended(code: Int32, at: MonotonicTime)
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
  /// The time between a request to stop and SIGKILL.
  package static let graceMilliseconds: Int32 = 10_000
  /// The longest wait for processes that have outlived the command.
  package static let leftoverMilliseconds: Int64 = 300_000
  /// Nothing reports that a process has begun a session of its own.
  private static let leftoverPollMilliseconds: Int64 = 500
  private static let never = MonotonicTime(nanoseconds: .max)

  private let purpose: Purpose
  /// The signals that can stop the command, without those that the caller has set to be ignored.
  private let stoppingSignals: Set<Signal>
  private var command = Command.forbidden
  private var state = State.undisturbed
  private var lease = (stopAt: never, killAt: never)
  private var arrivals = SignalArrivals()
  private var rounds = KillRounds()
  private var lookAt = never
  private var namingAt = never

  package init(_ purpose: Purpose, ignoring ignored: Set<Signal>) {
    self.purpose = purpose
    stoppingSignals = Signal.requests.union([.hangup]).subtracting(ignored)
  }

  /// When the event `deadline` is due.
  package var nextDeadline: MonotonicTime { min(lookAt, lease.stopAt, arrivals.nextDeadline ?? Self.never) }

  package mutating func handle(_ event: Event, at now: MonotonicTime, _ output: inout [Action]) {
    if case .over = state { return }
    switch event {
    case .order(let order): obey(order, at: now, &output)
    case .signal(let signal, let reach): note(signal, reach, at: now, &output)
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
      stop(killAt: Self.graceEnd(after: now), at: now)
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
    case .signal(let signal): note(signal, .wrapper, at: now, &output)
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

  private mutating func note(_ signal: Signal, _ reach: SignalReach, at now: MonotonicTime, _ output: inout [Action]) {
    switch command {
    case .running, .ended: arrivals.note(signal, reach: reach, at: now)
    case .forbidden, .allowed:
      if stoppingSignals.contains(signal) { exit(signal.exitCode, &output) }
    }
  }

  private mutating func stop(killAt wanted: MonotonicTime, at now: MonotonicTime) {
    let killAt = min(wanted, lease.killAt)
    lease.stopAt = Self.never
    lookAt = now
    switch state {
    case .undisturbed, .hungUp: state = .ordered(killAt: killAt)
    // Many tools take a second signal during their clean-up as the order to abort it.
    case .asked(let time, let earlier) where now <= Self.graceEnd(after: time):
      state = .stopping(killAt: min(killAt, earlier))
    case .asked(_, let earlier), .ordered(let earlier): state = .ordered(killAt: min(killAt, earlier))
    case .stopping(let earlier): state = .stopping(killAt: min(killAt, earlier))
    case .killing, .over: break
    }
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
      request(.terminate, of: descendants.recipients, among: descendants, &output)
    }
    for arrival in arrivals.takeComplete(at: now) { passOn(arrival, to: descendants, at: now, &output) }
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
    if case .running(let id) = command {
      let missed = descendants.all.filter { $0.id == id && arrival.hasMissed($0) }
      output += missed.map { .send(arrival.signal, to: $0) }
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
      state = .asked(at: now, killAt: purpose == .job ? Self.graceEnd(after: now) : Self.never)
    case .asked(_, var killAt):
      // The background jobs of a script ignore Ctrl-C. A person who repeats it does not want to wait for minutes.
      if arrival.signal == .interrupt, case .ended = command { killAt = min(killAt, Self.graceEnd(after: now)) }
      state = .asked(at: now, killAt: killAt)
    case .ordered, .stopping, .killing, .over:
      // An outer guard may be stopping for the same cancel or outage.
      if arrival.signal == .terminate { return }
    }
    request(arrival.signal, of: descendants.recipients.filter(arrival.hasMissed), among: descendants, &output)
  }

  private func request(
    _ signal: Signal, of recipients: [Descendants.Process], among descendants: Descendants, _ output: inout [Action]
  ) {
    output += recipients.map { .send(signal, to: $0) }
    // A process that Ctrl-Z has suspended handles the request only after SIGCONT.
    output += descendants.all.filter(\.isSuspended).map { .send(.resume, to: $0) }
  }

  // MARK: The end

  private mutating func noteEnd(
    code: Int32, endedAt: MonotonicTime, _ descendants: Descendants, at now: MonotonicTime, _ output: inout [Action]
  ) {
    if case .hungUp(let arrival) = state, code != 0, endedAt <= Self.graceEnd(after: arrival.time) {
      ask(by: arrival, descendants, at: now, &output)
    }
    guard case .asked(let time, let killAt) = state else { return }
    let latest = max(time, endedAt).advanced(byMilliseconds: Self.leftoverMilliseconds)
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
    case .stopping where isAlone: exit(Self.stoppedCode, &output)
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
      state = .killing(since: killAt, code: followsLease ? nil : Self.stoppedCode)
      lease.stopAt = Self.never
      if !descendants.all.isEmpty { output.append(.say(.killing(descendants.all))) }
    }
  }

  private mutating func exit(_ code: Int32, _ output: inout [Action]) {
    state = .over
    output.append(.exit(code: code))
  }
}
