import CLinux
import Glibc
import Synchronization

/// The write end of the pipe through which the signal handler reports.
private let arrivals = Atomic<Int32>(-1)
/// The signals that ask a command to stop, as bits, and whether one of them has come.
private let stoppingSignals = Atomic<UInt64>(0)
private let hasStopSignal = Atomic(false)

/// A command that runs as under `env`, while this process stays to do something after it. The command gets the same bytes, the same
/// ignored and blocked signals, and each signal once. A process can have only one.
///
/// A signal to the process group reaches the command by itself, and one to this process alone has to be passed on. A signal does not
/// say which it was. So a second child, the witness, stays in the group and reports the signals that reach it too.
package struct WrappedCommand {
  package enum End: Equatable {
    case code(Int32)
    case signal(Int32)
  }

  package struct StartFailure: Error {
    package let reason: String
    /// A shell's codes: 127 if the command was not found, and 126 if it cannot be executed.
    package let code: Int32
  }

  private static let stopping = [SIGHUP, SIGINT, SIGQUIT, SIGTERM]
  private static let relayed = stopping + [SIGUSR1, SIGUSR2, SIGALRM, SIGPIPE, SIGCONT, SIGWINCH]
  /// systemd signals the processes of a unit one after the other.
  private static let witnessMilliseconds: Int32 = 100
  private static let pollMilliseconds: Int32 = 50

  private let id: pid_t
  private let witness: pid_t
  private let ownSignals: Int32
  private let witnessSignals: Int32
  /// What the witness has reported, and this process has not got yet.
  private var witnessed: [Int32] = []

  /// Whether a signal has asked for a stop. A command may then end early with code 0.
  package static var wasInterrupted: Bool { hasStopSignal.load(ordering: .relaxed) }

  package init(_ arguments: [[UInt8]]) throws {
    let own = try ChildProcess.pipe()
    let reports = try ChildProcess.pipe()
    for end in [own.read, own.write, reports.read] { _ = fcntl(end, F_SETFL, O_NONBLOCK) }
    ownSignals = own.read
    witnessSignals = reports.read
    witness = leasehold_start_signal_witness(reports.write)
    close(reports.write)
    // The witness must not inherit this pipe, whose end says that the command has started.
    let failures = try ChildProcess.pipe()
    var ignored = Self.ignoredSignals()
    var blocked = Invocation.blockedSignals
    Self.handleSignals(reportingTo: own.write, ignored: ignored)
    let texts = arguments.map { strdup($0.map { CChar(truncatingIfNeeded: $0) } + [0]) }
    defer { for text in texts { free(text) } }
    id = leasehold_start_program(texts + [nil], &ignored, &blocked, failures.write)
    var code = id < 0 ? errno : 0
    close(failures.write)
    defer { close(failures.read) }
    if let reported = Self.read(failures.read).first { code = reported }
    guard code != 0 else { return }
    let name = String(decoding: arguments[0], as: UTF8.self)
    throw StartFailure(reason: "\(name): \(String(cString: strerror(code)))", code: code == ENOENT ? 127 : 126)
  }

  /// Waits for the command's end, and calls `meanwhile` many times a second.
  package mutating func wait(meanwhile: () -> Void) throws(CommandFailure) -> End {
    defer { endWitness() }
    var status: Int32 = 0
    while case let ended = waitpid(id, &status, WNOHANG), ended != id {
      guard ended == 0 else {
        throw CommandFailure("cannot get the command's exit status: \(String(cString: strerror(errno)))")
      }
      meanwhile()
      _ = Self.awaitBytes(on: ownSignals, milliseconds: Self.pollMilliseconds)
      for number in Self.read(ownSignals) where number != SIGCHLD && !hasReachedCommand(number) { kill(id, number) }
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

  private mutating func hasReachedCommand(_ number: Int32) -> Bool {
    while !witnessed.contains(number), Self.awaitBytes(on: witnessSignals, milliseconds: Self.witnessMilliseconds) {
      let reported = Self.read(witnessSignals)
      if reported.isEmpty { break }
      witnessed += reported
    }
    guard let index = witnessed.firstIndex(of: number) else { return false }
    witnessed.remove(at: index)
    return getpgid(id) == getpgrp()
  }

  private func endWitness() {
    guard witness > 0 else { return }
    kill(witness, SIGKILL)
    while waitpid(witness, nil, 0) < 0, errno == EINTR {}
  }

  private static func ignoredSignals() -> sigset_t {
    var ignored = sigset_t()
    for number in 1..<NSIG {
      var action = sigaction()
      sigaction(number, nil, &action)
      let isIgnored = unsafeBitCast(action.__sigaction_handler.sa_handler, to: Int.self) == 1
      if isIgnored { sigaddset(&ignored, number) }
    }
    return ignored
  }

  /// An ignored signal is passed on too, because the command may have asked for it since. But it interrupts nothing.
  private static func handleSignals(reportingTo pipe: Int32, ignored: sigset_t) {
    var ignored = ignored
    let bits = stopping.filter { sigismember(&ignored, $0) == 0 }.reduce(UInt64(0)) { $0 | 1 << $1 }
    // A handler must not be the first to touch a global variable.
    stoppingSignals.store(bits, ordering: .relaxed)
    hasStopSignal.store(false, ordering: .relaxed)
    arrivals.store(pipe, ordering: .relaxed)
    for number in relayed + [SIGCHLD] {
      signal(number) { number in
        let savedError = errno
        if stoppingSignals.load(ordering: .relaxed) & 1 << number != 0 { hasStopSignal.store(true, ordering: .relaxed) }
        var byte = UInt8(truncatingIfNeeded: number)
        _ = write(arrivals.load(ordering: .relaxed), &byte, 1)
        errno = savedError
      }
    }
  }

  private static func awaitBytes(on pipe: Int32, milliseconds: Int32) -> Bool {
    var waiting = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
    while case let count = poll(&waiting, 1, milliseconds), count != 0 {
      if count > 0 { return true }
      if errno != EINTR { break }
    }
    return false
  }

  /// Each byte is one number.
  private static func read(_ pipe: Int32) -> [Int32] {
    var bytes = [UInt8](repeating: 0, count: Int(PIPE_BUF))
    let count = Glibc.read(pipe, &bytes, bytes.count)
    return bytes.prefix(max(0, count)).map { Int32($0) }
  }
}
