import CLinux
import CommandSupport
import Coordination
import CoordinationCore
import FoundationEssentials
import Glibc
import LogStorage
import Primitives

/// The command after `--`, which runs under a `GuardProcess`, seen from the wrapper that has started it.
final class GuardedRun: Sendable {
  /// The process that becomes the `GuardWitness`, and exits with the guard.
  private let guardID: pid_t
  private let startTime = BootClock.now
  private let orders: Int32
  private let killAfterMilliseconds: Int32

  /// Starts the guard, and passes signals on to it. The command itself starts with the order `free` or `until`.
  init(
    _ purpose: CommandGuard.Purpose, environment: [String: String] = [:], killAfter: Duration? = nil,
    _ stop: StopRequest
  ) throws(CommandFailure) {
    killAfterMilliseconds = killAfter.map { Int32($0 / .milliseconds(1)) } ?? CommandGuard.graceMilliseconds
    let ends = try ChildProcess.pipe()
    defer { close(ends.read) }
    orders = ends.write
    _ = fcntl(orders, F_SETFL, O_NONBLOCK)
    // The guard inherits this end under its own number, which no descriptor of the caller has.
    _ = fcntl(ends.read, F_SETFD, 0)
    let descriptors = ([ends.read] + stop.callerDescriptors).map { String($0) }.joined(separator: ",")
    // `pkill -f leasehold` must not match the guard, or it would look like a signal to the whole group.
    var words = ["/proc/self/exe", GuardProcess.word, purpose.rawValue, descriptors, String(killAfterMilliseconds)]
    words += environment.map { "\($0.key)=\($0.value)" }
    // The command reports to systemd in place of this process, but has another ID. Without this variable, systemd's
    // watchdog is meant for any process.
    if ProcessInfo.processInfo.environment["WATCHDOG_PID"] == String(getpid()) { words.append("WATCHDOG_PID") }
    let arguments = (words + ["--"]).map { Array($0.utf8) } + Invocation.wrappedWords
    leasehold_adopt_orphans()
    do { guardID = try WrappedCommand.start(arguments) } catch {
      throw CommandFailure("cannot start the command's guard: \(error.reason)")
    }
    stop.relay { self.send(.signal($0)) }
  }

  deinit { close(orders) }

  /// Orders to a guard that has ended are dropped. If a guard does not read its orders, the command ends at the last
  /// deadline that it knows.
  func send(_ order: GuardOrder) {
    let bytes = Array("\(order.line)\n".utf8)
    _ = write(orders, bytes, bytes.count)
  }

  func stopCommand() { send(.stop(graceMilliseconds: killAfterMilliseconds)) }

  /// Waits for the guard's end, and returns the command's exit code or `CommandGuard.stoppedCode`. Call this only once.
  func untilEnd() async -> Int32 {
    var thread: DedicatedThread?
    defer { thread?.join() }
    return await withCheckedContinuation { continuation in
      thread = DedicatedThread(name: "guard") { [self] in
        var status: Int32 = 0
        while waitpid(guardID, &status, 0) < 0, errno == EINTR {}
        if ChildProcess.wasKilled(status: status) { endWithoutWitness() }
        continuation.resume(returning: ChildProcess.exitCode(ofStatus: status))
      }
    }
  }

  /// The guard stops the command if it is alive. Otherwise, this process has inherited the rest, and kills it.
  private func endWithoutWitness() {
    stopCommand()
    // A pipe reports an error when its last reader has ended.
    var pipeEnd = pollfd(fd: orders, events: 0, revents: 0)
    while poll(&pipeEnd, 1, killAfterMilliseconds) < 0, errno == EINTR {}
    var rounds = KillRounds()
    while case let left = orphans(), !left.isEmpty {
      var actions: [CommandGuard.Action] = []
      let now = BootClock.now
      let next = rounds.enforce(now, on: Descendants(left), at: now, &actions)
      for case .send(let signal, let process, _) in actions { GuardProcess.send(signal, to: process, isInDoubt: false) }
      for case .say(let notice) in actions { Console.complain("leasehold: \(notice.text)".printable) }
      poll(nil, 0, Int32(next.milliseconds - now.milliseconds))
    }
    Console.complain("leasehold: the command was killed with its guard, process \(guardID)")
  }

  /// After `exec leasehold …`, this process also has the older children of a script. Those are not the command's.
  private func orphans() -> [Descendants.Process] {
    let all = ProcessTree.descendants(withCommand: nil)
    var older: Set<Int32> = []
    for process in all where process.startedBy <= startTime || older.contains(process.parent) {
      older.insert(process.id)
    }
    return all.filter { !older.contains($0.id) }
  }
}

extension GuardedRun {
  /// How long before the end of the lease the command is killed. This covers the kernel's delay and differences between
  /// clocks.
  private static let safety = Duration.milliseconds(50)
  /// How long the command may take to end if the lock or leadership may already belong to another process.
  private static let lateGraceMilliseconds: Int32 = 500
  private static let shortestOrderPause = Duration.milliseconds(20)
  private static let longestOrderPause = Duration.milliseconds(500)

  /// Runs the command while the tenure is held, and ends it before another process can win.
  func untilEnd(under tenure: any HeldPlace) async -> Int32 {
    let feeding = Task {
      while true {
        let stop = tenure.deadline
        let kill = max(stop, tenure.leaseDeadline - Self.safety)
        send(.until(stop: BootClock.time(of: stop), kill: BootClock.time(of: kill)))
        // A renewal at the last moment must reach the guard too.
        let pause = (stop - .now) / 4
        try await Task.sleep(for: min(Self.longestOrderPause, max(Self.shortestOrderPause, pause)))
      }
    }
    let watching = Task {
      switch try await tenure.untilLost() {
      case .overdue, .released: break  // The guard's deadlines suffice.
      case .leaseGone, .keyGone, .failed: send(.stop(graceMilliseconds: Self.lateGraceMilliseconds))
      }
    }
    let code = await untilEnd()
    feeding.cancel()
    watching.cancel()
    return code
  }
}
