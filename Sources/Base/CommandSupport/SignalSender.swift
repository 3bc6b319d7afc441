import Glibc

/// The sender of a signal, as far as it tells which other processes have got it.
package enum SignalSender: UInt8, Sendable {
  case unknown
  /// It signals a whole process group.
  case terminal
  /// A child of this process, such as a script that ends its own helpers with `kill 0`.
  case command
  /// systemd signals either the main process of a unit, or all of them.
  case serviceManager
  /// The guard of a command signals each process that needs it.
  case outerGuard
  /// The same, for processes that may have got the signal before.
  case outerGuardInDoubt

  /// Tells the signals of a guard from those that other programs queue with a value.
  private static let markBase: Int32 = 0x4c48_0000

  /// The ID of the systemd in whose unit this process runs, or -1.
  static var serviceManagerID: pid_t {
    guard getenv("INVOCATION_ID") != nil else { return -1 }
    return getenv("MANAGERPID").map { atoi($0) } ?? 1
  }

  /// A signal handler may call this.
  init(_ details: siginfo_t, serviceManagerID: pid_t) {
    let value = details._sifields._rt.si_sigval.sival_int
    switch Int(details.si_code) {
    case SI_KERNEL: self = .terminal
    case SI_USER where details._sifields._kill.si_pid == serviceManagerID: self = .serviceManager
    case SI_USER where ChildProcess.isChild(details._sifields._kill.si_pid): self = .command
    case SI_QUEUE where value == Self.outerGuard.mark: self = .outerGuard
    case SI_QUEUE where value == Self.outerGuardInDoubt.mark: self = .outerGuardInDoubt
    default: self = .unknown
    }
  }

  /// Sends a signal in which a `SignalPipe` recognizes a guard.
  package static func sendAsGuard(_ number: Int32, to id: pid_t, isInDoubt: Bool) {
    let sender: SignalSender = isInDoubt ? .outerGuardInDoubt : .outerGuard
    sigqueue(id, number, sigval(sival_int: sender.mark))
  }

  private var mark: Int32 { Self.markBase + Int32(rawValue) }
}
