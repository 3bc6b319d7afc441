import CLinux
import Glibc
import Primitives

/// A command that runs as under `env`, while this process stays to do something after it. The command gets the same bytes, the same
/// ignored and blocked signals, and each signal. A process can have only one.
///
/// A signal to the process group reaches the command by itself, and one to this process alone has to be passed on. A signal does not
/// say which it was. So a second child, the witness, stays in the group and reports the signals that reach it too. The
/// sender may have picked only these two processes, so a request to stop is passed on all the same if the command goes on,
/// unless the `GroupProbe` has got it too.
package struct WrappedCommand {
  package enum End: Equatable, Sendable {
    case code(Int32)
    case signal(Int32)
  }

  package struct StartFailure: Error {
    package let reason: String
    /// A shell's codes: 127 if the command was not found, and 126 if it cannot be executed.
    package let code: Int32
  }

  /// systemd signals the processes of a unit one after the other.
  private static let witnessMilliseconds: Int32 = 100
  private static let pollMilliseconds: Int32 = 50

  private let id: pid_t
  private let witness: SignalWitness
  private let signals: SignalPipe
  private var probe: GroupProbe?
  /// What the witness has reported, and this process has not got yet.
  private var witnessed: [Int32] = []
  /// The requests to stop that the command may have missed, and when they came.
  private var doubts: [Int32: ContinuousClock.Instant] = [:]
  private var lastResume: ContinuousClock.Instant?

  /// Whether a signal has asked for a stop. A command may then end early with code 0.
  package static var wasInterrupted: Bool { !SignalPipe.interruptions.isEmpty }

  package init(_ arguments: [[UInt8]]) throws {
    witness = try SignalWitness()
    signals = try SignalPipe()
    probe = GroupProbe()
    do {
      id = try Self.start(arguments)
    } catch {
      probe?.end()
      throw error
    }
  }

  /// Starts a program with the descriptors and the signal settings that this process has got from its caller. The program
  /// is killed when the calling thread ends.
  package static func start(_ arguments: [[UInt8]], blocksSignals: Bool = false) throws(StartFailure) -> pid_t {
    // The end of this pipe says that the program has started.
    let failures: (read: Int32, write: Int32)
    do { failures = try ChildProcess.pipe() } catch { throw StartFailure(reason: error.description, code: 126) }
    var ignored = Invocation.signals.ignored
    var blocked = Invocation.signals.blocked
    if blocksSignals { sigfillset(&blocked) }
    let texts = arguments.map { strdup($0.map { CChar(truncatingIfNeeded: $0) } + [0]) }
    defer { for text in texts { free(text) } }
    let id = leasehold_start_program(texts + [nil], &ignored, &blocked, failures.write)
    var code = id < 0 ? errno : 0
    close(failures.write)
    defer { close(failures.read) }
    if let reported = readNumbers(from: failures.read, waitingMilliseconds: -1).first { code = reported }
    guard code != 0 else { return id }
    let name = String(decoding: arguments[0], as: UTF8.self)
    throw StartFailure(reason: "\(name): \(String(cString: strerror(code)))", code: code == ENOENT ? 127 : 126)
  }

  /// Waits for the command's end, and calls `meanwhile` many times a second.
  package mutating func wait(meanwhile: () -> Void) throws(CommandFailure) -> End {
    defer {
      witness.end()
      probe?.end()
    }
    var status: Int32 = 0
    while case let ended = waitpid(id, &status, WNOHANG), ended != id {
      guard ended == 0 else {
        throw CommandFailure("cannot get the command's exit status: \(String(cString: strerror(errno)))")
      }
      meanwhile()
      let arrivals = signals.take(waitingMilliseconds: Self.pollMilliseconds)
      for arrival in arrivals where arrival.number != SIGCHLD { passOn(arrival) }
      settleDoubts()
    }
    let signal = status & 0x7f
    return signal == 0 ? .code(ChildProcess.exitCode(ofStatus: status)) : .signal(signal)
  }

  /// Ends this process as the command has ended. A shell stops a script after Ctrl-C only if the signal has killed its child.
  package static func exit(like end: End) -> Never {
    Console.flush()
    switch end {
    case .code(let code): Glibc.exit(code)
    case .signal(let number):
      var noCore = rlimit()
      setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &noCore)
      var none = sigset_t()
      signal(number, SIG_DFL)
      pthread_sigmask(SIG_SETMASK, &none, nil)
      raise(number)
      // The first process of a container cannot kill itself.
      Glibc.exit(128 + number)
    }
  }

  private mutating func passOn(_ arrival: SignalPipe.Arrival) {
    let seemsDelivered = hasReachedCommand(arrival.number)
    if !seemsDelivered { kill(id, arrival.number) }
    if !seemsDelivered || arrival.sender != .unknown { doubts[arrival.number] = nil }
    hearProbe()
  }

  private mutating func hearProbe() {
    for number in probe?.take() ?? [] { doubts[number] = nil }
  }

  private mutating func settleDoubts() {
    hearWitness(waitingMilliseconds: 0)
    probe?.look()
    if !doubts.isEmpty { hearProbe() }
    for (number, time) in doubts where hasWaitedEnough(after: number, at: time) {
      doubts[number] = nil
      witnessed.removeAll { $0 == number }
      // If only the witness has got the signal, the job counts as interrupted too.
      SignalPipe.note(number)
      SignalSender.sendAsGuard(number, to: id, isInDoubt: true)
    }
  }

  private func hasWaitedEnough(after number: Int32, at time: ContinuousClock.Instant) -> Bool {
    let isFollowedByResume = lastResume.map { $0 >= time } ?? false
    let doubt = SignalDoubt(looksLikeGroup: true, isInterrupt: number == SIGINT, isFollowedByResume: isFollowedByResume)
    return time.duration(to: .now) >= .milliseconds(doubt.patienceMilliseconds)
  }

  /// - Returns: whether the witness has reported a signal.
  @discardableResult private mutating func hearWitness(waitingMilliseconds time: Int32) -> Bool {
    let reported = witness.take(waitingMilliseconds: time)
    witnessed += reported
    for number in reported where SignalPipe.asksToStop(number) && doubts[number] == nil {
      doubts[number] = .now
    }
    if reported.contains(SIGCONT) { lastResume = .now }
    return !reported.isEmpty
  }

  private mutating func hasReachedCommand(_ number: Int32) -> Bool {
    while !witnessed.contains(number), hearWitness(waitingMilliseconds: Self.witnessMilliseconds) {}
    guard let index = witnessed.firstIndex(of: number) else { return false }
    witnessed.remove(at: index)
    return getpgid(id) == getpgrp()
  }
}
