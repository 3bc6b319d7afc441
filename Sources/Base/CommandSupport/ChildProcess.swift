import CLinux
import Glibc
import SystemCalls

/// A process of another program, started with default signal handling, as a shell does.
package struct ChildProcess {
  package let id: pid_t

  /// The parameters are those of `spawn`.
  package init(
    _ path: String, _ arguments: [String], environment: [String], descriptors: [Int32: Int32] = [:],
    group: pid_t? = nil
  ) throws(CommandFailure) {
    do { id = try spawn(path, arguments, environment: environment, descriptors: descriptors, group: group) } catch {
      throw CommandFailure("\(arguments.first ?? path): \(String(cString: strerror(error.code)))")
    }
  }

  /// Runs a command to its end. The output includes standard error.
  package static func output(of words: [String]) throws(CommandFailure) -> (succeeded: Bool, text: String) {
    let ends = try pipe()
    defer { close(ends.read) }
    let child: ChildProcess
    do {
      defer { close(ends.write) }
      child = try ChildProcess(words[0], words, environment: environment, descriptors: [1: ends.write, 2: ends.write])
    }
    var (bytes, buffer, status) = ([UInt8](), [UInt8](repeating: 0, count: Int(PIPE_BUF)), Int32(-1))
    while case let count = read(ends.read, &buffer, buffer.count), count > 0 { bytes += buffer[..<count] }
    while waitpid(child.id, &status, 0) < 0, errno == EINTR {}
    return (status == 0, String(decoding: bytes, as: UTF8.self).split(separator: "\n").joined(separator: " "))
  }

  /// A pipe whose ends are not inherited by child processes.
  package static func pipe() throws(CommandFailure) -> (read: Int32, write: Int32) {
    var ends: [Int32] = [-1, -1]
    guard Glibc.pipe(&ends) == 0 else {
      throw CommandFailure("cannot create a pipe: \(String(cString: strerror(errno)))")
    }
    for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    return (ends[0], ends[1])
  }

  /// The environment of this process, as `NAME=value`.
  package static var environment: [String] {
    var all: [String] = []
    var entry = environ
    while let text = entry.pointee {
      all.append(String(cString: text))
      entry += 1
    }
    return all
  }

  /// Whether this is a child that has not been reaped. It needs no /proc, and a signal handler may call it.
  package static func isChild(_ id: pid_t) -> Bool {
    var details = siginfo_t()
    return id > 0 && waitid(P_PID, id_t(id), &details, WEXITED | WNOHANG | WNOWAIT) == 0
  }

  /// Whether a signal has ended the process with this wait status.
  package static func wasKilled(status: Int32) -> Bool { status & 0x7f != 0 }

  /// Converts a wait status to a shell's exit code: the process's own, or 128 plus the signal.
  package static func exitCode(ofStatus status: Int32) -> Int32 {
    let signal = status & 0x7f
    return signal == 0 ? (status >> 8) & 0xff : 128 + signal
  }
}
