import Glibc
import Synchronization

/// The write end of the pipe through which the signal handler reports.
private let arrivals = Atomic<Int32>(-1)
/// The signals that have come, as bits.
private let receivedSignals = Atomic<UInt64>(0)

/// Receives the signals that are meant for a wrapped command, and SIGCHLD. A process can have only one.
package struct SignalPipe: Sendable {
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
    for number in Self.relayed + [SIGCHLD] {
      signal(number) { number in
        let savedError = errno
        receivedSignals.bitwiseOr(1 << number, ordering: .relaxed)
        var byte = UInt8(truncatingIfNeeded: number)
        _ = write(arrivals.load(ordering: .relaxed), &byte, 1)
        errno = savedError
      }
    }
  }

  /// The signals that have asked this process to stop. One that the caller has set to be ignored interrupts nothing.
  package static var interruptions: [Int32] {
    let received = receivedSignals.load(ordering: .relaxed)
    return stopping.filter { received & 1 << $0 != 0 && !Invocation.ignores($0) }
  }

  /// The signals since the last call. A negative time waits for the next one.
  package func take(waitingMilliseconds time: Int32 = 0) -> [Int32] {
    readNumbers(from: descriptor, waitingMilliseconds: time)
  }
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
