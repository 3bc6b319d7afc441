import ArgumentParser
import CLinux
import Glibc
import SystemCalls

/// Runs a command on behalf of `elect`, `lock`, `pipeline run` or `service register`, and ends it in time even if that
/// process fails. If the process is killed, the command is ended, too. If it is stopped, the command ends at the last
/// deadline that it has sent.
struct GuardCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "guard", abstract: "Run a command until a deadline that moves.", shouldDisplay: false)

  /// The file descriptor from which orders are read.
  static let orders: Int32 = 3

  @Argument(parsing: .captureForPassthrough) var command: [String] = []

  func run() throws {
    var commandGuard = try CommandGuard(command.first == "--" ? Array(command.dropFirst()) : command)
    Glibc.exit(try commandGuard.run())
  }
}

/// Replaces itself by a command that is killed when its parent dies.
struct GuardedCommand: ParsableCommand {
  static let configuration = CommandConfiguration(commandName: "guarded", shouldDisplay: false)

  /// The parent's process ID, followed by the command.
  @Argument(parsing: .captureForPassthrough) var words: [String] = []

  func run() throws {
    guard words.count > 1, let parent = pid_t(words[0]) else { throw CommandFailure("no command", code: .usage) }
    leasehold_signal_at_parent_death(SIGKILL)
    // The parent may have died before this call.
    guard getppid() == parent else { Glibc.exit(CommandGuard.Code.stopped) }
    signal(SIGPIPE, SIG_DFL)
    var none = sigset_t()
    sigemptyset(&none)
    pthread_sigmask(SIG_SETMASK, &none, nil)
    let command = Array(words[1...])
    _ = withCStrings(command) { execvp(command[0], $0) }
    let error = errno
    Console.complain("leasehold: \(command[0]): \(String(cString: strerror(error)))")
    Glibc.exit(error == ENOENT ? CommandGuard.Code.notFound : CommandGuard.Code.notExecutable)
  }
}

/// The signal handler writes a byte here when a child has ended.
private nonisolated(unsafe) var childEnds: Int32 = -1

/// Waits for orders, for deadlines and for the end of the command, all on one thread.
struct CommandGuard {
  enum Code {
    /// The guard has ended the command, because its lock or leadership was lost.
    static let stopped: Int32 = 75
    static let notExecutable: Int32 = 126
    static let notFound: Int32 = 127
  }

  /// When the process that started the command has died: the time between SIGTERM and SIGKILL, in nanoseconds.
  private static let orphanGrace: Int64 = 3_000_000_000
  private static let longestOrder = 4_096
  /// Signals that ask a process to end.
  private static let requests = [SIGINT, SIGTERM, SIGHUP, SIGQUIT]

  private let command: [String]
  private let timer: Int32
  private let ends: Int32
  private var child: pid_t?
  /// The exit code of the command. Processes that it has started may still be running.
  private var code: Int32?
  private var pending: [UInt8] = []
  /// When the command gets SIGTERM, and when it is killed, on `BootClock`.
  private var stopAt = Int64.max
  private var killAt = Int64.max
  private var isStopping = false
  /// The command has received a signal that did not come from the guard.
  private var isSignalled = false
  private var hasLostParent = false
  /// A signal that arrived before the command was started.
  private var earlySignal: Int32?
  private var sudo = SudoEnd()

  init(_ command: [String]) throws(CommandFailure) {
    guard !command.isEmpty else { throw CommandFailure("no command", code: .usage) }
    self.command = command
    _ = fcntl(GuardCommand.orders, F_SETFD, FD_CLOEXEC)
    _ = fcntl(GuardCommand.orders, F_SETFL, O_NONBLOCK)
    // The command receives these signals as well, or they are passed on to it. The guard ends after the command.
    // Ctrl-Z stops the command, but not the guard.
    for number in Self.requests + [SIGPIPE, SIGTSTP] { signal(number, SIG_IGN) }
    leasehold_adopt_orphans()
    timer = timerfd_create(CLOCK_BOOTTIME, Int32(TFD_CLOEXEC | TFD_NONBLOCK))
    let ends = try ChildProcess.pipe()
    guard timer >= 0 else { throw CommandFailure("cannot guard a command: \(String(cString: strerror(errno)))") }
    for end in [ends.read, ends.write] { _ = fcntl(end, F_SETFL, O_NONBLOCK) }
    self.ends = ends.read
    childEnds = ends.write
    signal(SIGCHLD) { _ in
      let error = errno
      var byte: UInt8 = 0
      _ = write(childEnds, &byte, 1)
      errno = error
    }
  }

  /// Runs until the command has ended. Returns its exit code, or `stopped`.
  mutating func run() throws -> Int32 {
    while true {
      wait()
      // Orders are read first: later deadlines may have arrived while this process was stopped.
      let hasOrders = readOrders()
      enforce()
      if let code = reap() { return code }
      guard child == nil else { continue }
      // The deadline has passed, or the parent has died, before the command was started.
      if hasLostParent || isStopping { return Code.stopped }
      // Returns the same code as if the signal had ended the command.
      if let earlySignal { return 128 + earlySignal }
      if hasOrders { try start() }
    }
  }

  private mutating func start() throws {
    let words = ["leasehold", "guarded", String(getpid())] + command
    // In the guard's own process group. The end of a process whose parent is in another group of the session may send
    // SIGHUP to its whole group.
    child = try ChildProcess("/proc/self/exe", words, environment: ChildProcess.environment).id
  }

  private func wait() {
    let next = isStopping ? sudo.next(before: killAt) : min(stopAt, killAt)
    var setting = itimerspec()
    if next != .max {
      let time = max(1, next)
      setting.it_value = timespec(tv_sec: Int(time / 1_000_000_000), tv_nsec: Int(time % 1_000_000_000))
    }
    timerfd_settime(timer, Int32(TFD_TIMER_ABSTIME), &setting, nil)
    var waits = [
      pollfd(fd: hasLostParent ? -1 : GuardCommand.orders, events: Int16(POLLIN), revents: 0),
      pollfd(fd: timer, events: Int16(POLLIN), revents: 0), pollfd(fd: ends, events: Int16(POLLIN), revents: 0),
    ]
    poll(&waits, 3, -1)
    var waste = [UInt8](repeating: 0, count: 256)
    while read(ends, &waste, waste.count) > 0 {}
  }

  // MARK: Orders

  /// - Returns: whether there were any orders.
  private mutating func readOrders() -> Bool {
    guard !hasLostParent else { return false }
    var hasOrders = false
    var buffer = [UInt8](repeating: 0, count: 4_096)
    while true {
      let count = read(GuardCommand.orders, &buffer, buffer.count)
      if count < 0, errno == EINTR { continue }
      if count < 0 { break }
      guard count > 0, pending.count < Self.longestOrder else {
        hasLostParent = true
        stop(within: Self.orphanGrace)
        break
      }
      pending += buffer[..<count]
      while let end = pending.firstIndex(of: UInt8(ascii: "\n")) {
        obey(String(decoding: pending[..<end], as: UTF8.self))
        pending.removeSubrange(...end)
        hasOrders = true
      }
    }
    return hasOrders
  }

  private mutating func obey(_ order: String) {
    let words = order.split(separator: " ")
    switch words.first {
    case "until":
      guard words.count == 3, let stop = Int64(words[1]), let kill = Int64(words[2]), !isStopping else { return }
      (stopAt, killAt) = (stop, kill)
    case "stop":
      stop(within: words.count == 2 ? Int64(words[1]) ?? 0 : 0)
    case "signal":
      guard words.count == 2, let number = Int32(words[1]), (1...64).contains(number) else { return }
      if child == nil {
        earlySignal = number
      } else {
        isSignalled = true
        signalAll(number)
      }
    default: break  // "free": no deadline.
    }
  }

  // MARK: Ending the command

  private mutating func stop(within grace: Int64) {
    killAt = min(killAt, BootClock.now + grace)
    ask()
  }

  /// Sends SIGTERM, but only once.
  private mutating func ask() {
    guard !isStopping else { return }
    isStopping = true
    signalAll(SIGTERM)
    // Processes that Ctrl-Z has stopped handle SIGTERM only after SIGCONT.
    signalAll(SIGCONT)
  }

  private mutating func enforce() {
    let now = BootClock.now
    if now >= killAt { killAll() } else if now >= stopAt { ask() }
    if isStopping, now >= sudo.next(before: killAt) { sudo.endCommands(below: getpid(), at: now) }
  }

  private func signalAll(_ number: Int32) {
    guard child != nil else { return }
    for id in ProcessTree.descendants(of: getpid()) { SudoEnd.signal(id, number) }
  }

  private mutating func killAll() {
    isStopping = true
    guard child != nil else { return }
    // Processes that are forked in the meantime are found in the next round.
    while true {
      let left = ProcessTree.descendants(of: getpid())
      if left.isEmpty { return }
      let foreign = left.filter { SudoEnd.isForeign($0) }
      if foreign.isEmpty {
        for id in left { kill(id, SIGKILL) }
        usleep(1_000)
      } else {
        sudo.kill(left, foreign, below: getpid(), at: BootClock.now)
        usleep(20_000)
      }
    }
  }

  /// - Returns: the exit code, once the command has ended. After a signal from outside, processes that the command has
  ///   left behind may still clean up. They are waited for until the deadline, because the lock or leadership is
  ///   released when the guard ends.
  private mutating func reap() -> Int32? {
    var ended: pid_t
    repeat {
      var status: Int32 = 0
      ended = waitpid(-1, &status, WNOHANG)
      if ended == child, code == nil {
        code = ChildProcess.exitCode(ofStatus: status)
        // A signal to a whole group may end the command before the order to pass it on arrives.
        if Self.requests.contains(status & 0x7f) { isSignalled = true }
      }
    } while ended > 0
    guard let code else { return nil }
    if isStopping {
      // Processes that the command has left behind must end, too.
      killAll()
      return Code.stopped
    }
    // 0 means that there are still children. Orphans become children of the guard.
    guard isSignalled, ended == 0 else { return code }
    sudo.wait(below: getpid())
    return nil
  }
}
