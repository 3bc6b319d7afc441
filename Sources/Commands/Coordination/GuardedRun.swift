import Coordination
import Glibc
import Synchronization

/// A command that runs under a guard (`CommandGuard`), seen from the process that has started it.
final class GuardedRun: Sendable {
  private let guardID: pid_t
  private let orders: Int32
  private let hasEnded = Mutex(false)

  /// Starts the guard. The command itself starts with the first call of `extend` or `free`.
  init(_ command: [String], environment: [String: String] = [:]) throws(CommandFailure) {
    let ends = try ChildProcess.pipe()
    defer { close(ends.read) }
    orders = ends.write
    _ = fcntl(orders, F_SETFL, O_NONBLOCK)
    // The command reports to systemd in place of this process, but has another ID. Without this variable, systemd's
    // watchdog is meant for any process.
    let watchdog = "WATCHDOG_PID=\(getpid())"
    let own = ChildProcess.environment.filter { entry in
      entry != watchdog && !environment.keys.contains { entry.hasPrefix("\($0)=") }
    }
    guardID = try ChildProcess(
      "/proc/self/exe", ["leasehold", "guard", "--"] + command,
      environment: own + environment.map { "\($0.key)=\($0.value)" }, descriptors: [GuardCommand.orders: ends.read]
    ).id
  }

  deinit { close(orders) }

  /// Moves the deadlines: the command gets SIGTERM at `stop` and is killed at `kill`.
  func extend(stop: ContinuousClock.Instant, kill: ContinuousClock.Instant) {
    send("until \(BootClock.time(of: stop)) \(BootClock.time(of: kill))\n")
  }

  /// Lets the command run without a deadline.
  func free() { send("free\n") }

  /// Asks the command to end, and kills it after `grace` or at its deadline, whichever is earlier.
  func stop(within grace: Duration) {
    send("stop \(grace.components.seconds * 1_000_000_000 + grace.components.attoseconds / 1_000_000_000)\n")
  }

  /// Passes a signal on to the command. If the command has not started yet, it never will.
  func signal(_ number: Int32) { send("signal \(number)\n") }

  /// Orders to a guard that has ended are dropped. If a guard does not read its orders, the command ends at the last
  /// deadline that it knows.
  private func send(_ order: String) {
    hasEnded.withLock { hasEnded in
      guard !hasEnded else { return }
      let bytes = Array(order.utf8)
      if write(orders, bytes, bytes.count) != bytes.count { hasEnded = errno == EPIPE }
    }
  }

  /// Waits for the end of the command and returns its exit code, or `CommandGuard.Code.stopped`. Call this only once.
  func untilEnd() async -> Int32 {
    let id = guardID
    return await withCheckedContinuation { continuation in
      let thread = Waiter {
        var status: Int32 = 0
        while waitpid(id, &status, 0) < 0, errno == EINTR {}
        continuation.resume(returning: ChildProcess.exitCode(ofStatus: status))
      }
      thread.start()
    }
  }
}

/// A thread for a single blocking call.
private final class Waiter: Sendable {
  private let body: @Sendable () -> Void

  init(_ body: @escaping @Sendable () -> Void) { self.body = body }

  func start() {
    var thread = pthread_t()
    let error = pthread_create(
      &thread, nil,
      { waiter in
        Unmanaged<Waiter>.fromOpaque(waiter!).takeRetainedValue().body()
        return nil
      }, Unmanaged.passRetained(self).toOpaque())
    precondition(error == 0, "no thread could be made")
    pthread_detach(thread)
  }
}

extension GuardedRun {
  /// How long before the end of the lease the command is killed. This covers the kernel's delay and differences between
  /// clocks.
  private static let safety = Duration.milliseconds(50)
  /// How long the command may take to end if the lock or leadership may already belong to another process.
  private static let lateGrace = Duration.milliseconds(500)

  /// Runs the command while the tenure is held, and ends it before another process can win.
  /// - Returns: the exit code; `CommandGuard.Code.stopped` if the tenure was lost.
  static func run(
    _ command: [String], environment: [String: String], under tenure: any HeldPlace, until request: StopRequest
  ) async throws -> Int32 {
    let run = try GuardedRun(command, environment: environment)
    let margin = tenure.leaseDeadline - tenure.deadline
    run.follow(tenure)
    let feeding = Task {
      while true {
        try await Task.sleep(for: min(.milliseconds(500), max(.milliseconds(20), margin / 4)))
        run.follow(tenure)
      }
    }
    let watching = Task {
      switch try await tenure.untilLost() {
      case .overdue, .released: break  // The guard's deadlines suffice.
      case .leaseGone, .keyGone, .failed: run.stop(within: lateGrace)
      }
    }
    request.then { run.signal(SIGTERM) }
    let code = await run.untilEnd()
    feeding.cancel()
    watching.cancel()
    return code
  }

  private func follow(_ tenure: any HeldPlace) {
    extend(stop: tenure.deadline, kill: max(tenure.deadline, tenure.leaseDeadline.advanced(by: .zero - Self.safety)))
  }
}
