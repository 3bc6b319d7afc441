import CLinux
import Glibc

/// A child process that only reports the signals that reach it. A signal does not say who else has got it.
struct SignalWitness {
  private let id: pid_t
  private let descriptor: Int32

  init() throws(CommandFailure) {
    let reports = try ChildProcess.pipe()
    defer { close(reports.write) }
    descriptor = reports.read
    id = leasehold_start_signal_witness(reports.write)
    guard id > 0 else { throw CommandFailure("cannot start a process: \(String(cString: strerror(errno)))") }
  }

  /// The signals since the last call.
  func take(waitingMilliseconds time: Int32 = 0) -> [Int32] {
    readNumbers(from: descriptor, waitingMilliseconds: time)
  }

  func end() {
    kill(id, SIGKILL)
    while waitpid(id, nil, 0) < 0, errno == EINTR {}
  }
}
