import Glibc

/// SIGHUP asks a service to read its configuration again.
///
/// A terminal that is closed sends the same signal to the programs that were started in it. Then the service stops,
/// like any other program, unless it was started to outlive the terminal (`nohup`).
package struct ReloadRequests: Sendable {
  let all: AsyncStream<Void>
  private let continuation: AsyncStream<Void>.Continuation
  private let source: SignalSource

  /// Has the effect of the signal.
  func add() { continuation.yield() }

  package static func listen() async -> ReloadRequests {
    let former = unsafeBitCast(signal(SIGHUP, SIG_IGN), to: Int.self)
    let endsWithTerminal = former != unsafeBitCast(SIG_IGN, to: Int.self) && hasTerminal
    let (all, continuation) = AsyncStream<Void>.makeStream()
    let source = await SignalSource(SIGHUP) {
      if endsWithTerminal, !hasTerminal { kill(getpid(), SIGTERM) } else { continuation.yield() }
    }
    return ReloadRequests(all: all, continuation: continuation, source: source)
  }

  /// Whether this process has a controlling terminal.
  private static var hasTerminal: Bool {
    let terminal = open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NOCTTY)
    guard terminal >= 0 else { return false }
    close(terminal)
    return true
  }
}
