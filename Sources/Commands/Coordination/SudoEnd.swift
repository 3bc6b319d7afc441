import Glibc

/// Ends commands that run through sudo as another user. This process may not signal them, but it may signal sudo. sudo
/// passes on signals that ask its command to end, and kills the command two seconds after SIGALRM.
struct SudoEnd {
  /// The time from SIGALRM until sudo's command has ended, in nanoseconds.
  private static let killTime: Int64 = 2_300_000_000

  private var hasLooked = false
  private var askedAt: Int64?
  private var hasComplained = false

  /// When to act next, so that the command has ended by `deadline`.
  func next(before deadline: Int64) -> Int64 { hasLooked ? deadline : deadline - Self.killTime }

  /// Whether the process is alive and accepts no signals from this one.
  static func isForeign(_ id: pid_t) -> Bool { Glibc.kill(id, 0) != 0 && errno == EPERM }

  /// Sends a signal. sudo takes none from its own process group, to which this process belongs, so it gets the signal from a
  /// process in another group.
  static func signal(_ id: pid_t, _ number: Int32) {
    let words = ["sh", "-c", "kill -\(number) \(id)"]
    let environment = ChildProcess.environment
    guard isSudo(id), let sender = try? ChildProcess("sh", words, environment: environment, group: 0) else {
      Glibc.kill(id, number)
      return
    }
    var status: Int32 = 0
    while waitpid(sender.id, &status, 0) < 0, errno == EINTR {}
  }

  /// Asks every sudo to kill its command, but only once.
  mutating func endCommands(below root: pid_t, at now: Int64) {
    hasLooked = true
    let all = ProcessTree.descendants(of: root)
    guard askedAt == nil, all.contains(where: Self.isForeign) else { return }
    askedAt = now
    // With a terminal of its own, sudo consists of two processes, and the first one passes the signal on.
    for id in all where Self.isSudo(id) && !(ProcessTree.livingParent(of: id).map(Self.isSudo) ?? false) {
      Self.signal(id, SIGALRM)
    }
  }

  /// Called after the deadline: kills all processes that it may, except a sudo that is still killing its command.
  mutating func kill(_ all: [pid_t], _ foreign: [pid_t], below root: pid_t, at now: Int64) {
    endCommands(below: root, at: now)
    let isSudoAtWork = now - (askedAt ?? now) < Self.killTime
    for id in all where !isSudoAtWork || !Self.isSudo(id) { Glibc.kill(id, SIGKILL) }
    if !isSudoAtWork { complain(of: foreign) }
  }

  /// Called when the command has ended and processes that it has left behind are waited for.
  mutating func wait(below root: pid_t) { complain(of: ProcessTree.descendants(of: root).filter(Self.isForeign)) }

  private mutating func complain(of foreign: [pid_t]) {
    guard !hasComplained, let id = foreign.first else { return }
    hasComplained = true
    Console.complain(
      "leasehold: waiting for process \(id) (\(ProcessTree.name(of: id) ?? "?")), which runs as another user, "
        + "so leasehold cannot send it a signal; to avoid this, run leasehold itself with sudo")
  }

  private static func isSudo(_ id: pid_t) -> Bool { ProcessTree.name(of: id) == "sudo" }
}
