import CLinux
import CommandSupport
import CoordinationCore
import Glibc

/// The guard's parent, in a session of its own. It reports the signals that reach it. If the guard is killed, as with the
/// wrapper's whole process group, the witness inherits what is left of the command, and takes the guard's place.
struct GuardWitness {
  /// No signal has this number.
  private static let readyByte: UInt8 = 0

  /// Each of the two processes has its own.
  let signals: SignalPipe
  /// In the guard, this becomes readable at a report. Nil if there is no witness any more.
  private(set) var reports: Int32?
  /// Nil in the guard. In the witness, the exit code of the guard that was killed.
  private(set) var codeOfKilledGuard: Int32?
  /// A child of the witness that stays in the group.
  var probe: GroupProbe?
  /// Memory that both processes share.
  let handover: UnsafeMutablePointer<CommandGuard.Handover>

  /// Splits this process, which must have only one thread. The child is the guard, and returns at once. The parent exits
  /// with the guard, and returns only if that was killed.
  init() throws(CommandFailure) {
    let bytes = MemoryLayout<CommandGuard.Handover>.size
    let memory = mmap(nil, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0)
    guard let memory, memory != MAP_FAILED else { throw GuardProcess.systemFailure }
    handover = memory.initializeMemory(as: CommandGuard.Handover.self, to: CommandGuard.Handover())
    let ends = try ChildProcess.pipe()
    // The kernel keeps no exit status for a parent that ignores SIGCHLD.
    signal(SIGCHLD, SIG_DFL)
    probe = GroupProbe()
    let child = leasehold_fork()
    guard child >= 0 else { throw GuardProcess.systemFailure }
    leasehold_adopt_orphans()
    signals = try SignalPipe()
    var none = sigset_t()
    pthread_sigmask(SIG_SETMASK, &none, nil)
    close(child == 0 ? ends.write : ends.read)
    if child == 0 {
      try awaitWitness(at: ends.read)
    } else {
      codeOfKilledGuard = watch(child, reportingTo: ends.write)
    }
  }

  // MARK: In the guard

  /// The signals that have reached the witness since the last call.
  mutating func take() -> [Int32] {
    guard let descriptor = reports else { return [] }
    var bytes = [UInt8](repeating: 0, count: Int(PIPE_BUF))
    let count = read(descriptor, &bytes, bytes.count)
    if count == 0 { reports = nil }
    return bytes.prefix(max(0, count)).map { Int32($0) }
  }

  /// The command must not start before the witness has left the group.
  private mutating func awaitWitness(at descriptor: Int32) throws(CommandFailure) {
    var byte = Self.readyByte
    guard read(descriptor, &byte, 1) == 1 else {
      throw CommandFailure("the command was not started, because a process of its guard was killed")
    }
    _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
    reports = descriptor
  }

  // MARK: In the witness

  private mutating func watch(_ child: pid_t, reportingTo descriptor: Int32) -> Int32 {
    // A new group would not do: a parent in the same session changes how the kernel's job control treats the old group.
    setsid()
    _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
    _ = write(descriptor, [Self.readyByte], 1)
    var status: Int32 = 0
    while waitpid(child, &status, WNOHANG) != child {
      let numbers = signals.take(waitingMilliseconds: -1).map(\.number).filter(StopRequest.isForCommand)
      _ = write(descriptor, numbers.map { UInt8($0) }, numbers.count)
    }
    exchange(&probe, with: nil)?.end()
    let code = ChildProcess.exitCode(ofStatus: status)
    guard ChildProcess.wasKilled(status: status) else { exit(code) }
    return code
  }
}
