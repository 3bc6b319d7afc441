import Glibc
import Synchronization

/// The write end of the pipe through which the signal handler reports.
private let arrivals = Atomic<Int32>(-1)
/// The signals that have come, as bits.
private let receivedSignals = Atomic<UInt64>(0)
private let serviceManagerID = Atomic<pid_t>(-1)
/// A byte in the pipe has the signal's number in so many bits, and the sender above them.
private let numberBits: UInt8 = 5

/// Receives the signals that are meant for a wrapped command, and SIGCHLD. A process can have only one.
package struct SignalPipe: Sendable {
  package struct Arrival: Sendable {
    package let number: Int32
    package let sender: SignalSender
  }

  package static let stopping = [SIGHUP, SIGINT, SIGQUIT, SIGTERM]
  /// An ignored signal is passed on too, because the command may have asked for it since.
  package static let relayed = stopping + [SIGUSR1, SIGUSR2, SIGALRM, SIGPIPE, SIGCONT, SIGWINCH]

  /// Becomes readable at a signal.
  package let descriptor: Int32

  package init() throws(CommandFailure) {
    let ends = try ChildProcess.pipe()
    for end in [ends.read, ends.write] { _ = fcntl(end, F_SETFL, O_NONBLOCK) }
    descriptor = ends.read
    // A handler must not be the first to touch a global variable.
    receivedSignals.store(0, ordering: .relaxed)
    arrivals.store(ends.write, ordering: .relaxed)
    serviceManagerID.store(SignalSender.serviceManagerID, ordering: .relaxed)
    var action = sigaction()
    action.sa_flags = SA_SIGINFO | SA_RESTART
    action.__sigaction_handler.sa_sigaction = { number, details, _ in
      if let details { report(number, details.pointee) }
    }
    for number in Self.relayed + [SIGCHLD] { sigaction(number, &action, nil) }
  }

  /// The signals that have asked this process to stop.
  package static var interruptions: [Int32] {
    let received = receivedSignals.load(ordering: .relaxed)
    return stopping.filter { received & 1 << $0 != 0 && asksToStop($0) }
  }

  /// A signal that the caller has set to be ignored interrupts nothing.
  static func asksToStop(_ number: Int32) -> Bool { stopping.contains(number) && !Invocation.ignores(number) }

  /// Counts a signal as received.
  /// - Returns: whether it has come before.
  @discardableResult static func note(_ number: Int32) -> Bool {
    let bit: UInt64 = 1 << number
    return receivedSignals.bitwiseOr(bit, ordering: .relaxed).oldValue & bit != 0
  }

  /// The signals since the last call. A negative time waits for the next one.
  package func take(waitingMilliseconds time: Int32 = 0) -> [Arrival] {
    readNumbers(from: descriptor, waitingMilliseconds: time).map { byte in
      Arrival(number: byte % (1 << numberBits), sender: SignalSender(rawValue: UInt8(byte) >> numberBits) ?? .unknown)
    }
  }
}

/// The signal handler.
private func report(_ number: Int32, _ details: siginfo_t) {
  let savedError = errno
  defer { errno = savedError }
  let sender = SignalSender(details, serviceManagerID: serviceManagerID.load(ordering: .relaxed))
  let hasComeBefore = SignalPipe.note(number)
  if case .outerGuardInDoubt = sender, hasComeBefore { return }
  var byte = UInt8(truncatingIfNeeded: number) | sender.rawValue << numberBits
  _ = write(arrivals.load(ordering: .relaxed), &byte, 1)
}

/// Each byte in the pipe is one number. Returns none after the time, or at the pipe's end.
func readNumbers(from pipe: Int32, waitingMilliseconds time: Int32) -> [Int32] {
  var waiting = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
  while poll(&waiting, 1, time) < 0, errno == EINTR {}
  guard waiting.revents != 0 else { return [] }
  var bytes = [UInt8](repeating: 0, count: Int(PIPE_BUF))
  let count = read(pipe, &bytes, bytes.count)
  return bytes.prefix(max(0, count)).map { Int32($0) }
}
