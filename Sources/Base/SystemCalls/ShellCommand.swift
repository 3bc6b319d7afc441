import CFolders
import Glibc

/// A command of the user's, which `sh` runs in a process group of its own.
package struct ShellCommand {
  package enum State {
    case running
    case succeeded
    /// The reason completes "the command …".
    case failed(String)
  }

  private let id: pid_t

  /// The input is a file in memory, so the command may read it at any pace, or not at all.
  /// - Parameter output: the descriptor for its standard output; nil for this program's.
  package init(_ command: String, input text: [UInt8], output: Int32? = nil) throws(SystemError) {
    let input = leasehold_memory_file("input")
    guard input >= 0 else { throw SystemError() }
    defer { close(input) }
    guard pwrite(input, text, text.count, 0) == text.count else { throw SystemError() }
    var descriptors = [STDIN_FILENO: input]
    descriptors[STDOUT_FILENO] = output
    id = try spawn("/bin/sh", ["sh", "-c", command], environment: nil, descriptors: descriptors, group: 0)
  }

  package func kill() { Glibc.kill(-id, SIGKILL) }

  /// Must not be called again after the command has ended.
  package func state() -> State {
    var status: Int32 = 0
    let ended = waitpid(id, &status, WNOHANG)
    guard ended != 0 else { return .running }
    guard ended == id else { return .failed("has ended in an unknown way: \(describe(errno))") }
    guard status != 0 else { return .succeeded }
    let signal = status & 0x7f
    return .failed(signal == 0 ? "has ended with code \(status >> 8 & 0xff)" : "was killed by signal \(signal)")
  }
}
