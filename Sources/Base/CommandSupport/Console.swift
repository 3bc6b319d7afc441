import Glibc

/// Standard output and standard error of a command.
package enum Console {
  /// Whether somebody can answer a question. A job in the background would be stopped when it reads.
  package static var hasPerson: Bool { isatty(STDIN_FILENO) == 1 && [-1, getpgrp()].contains(tcgetpgrp(STDIN_FILENO)) }

  /// Puts the process's terminal in the place of standard input. Returns whether a person can answer there.
  package static func readFromTerminal() -> Bool {
    let terminal: Int32 = open("/dev/tty", O_RDONLY | O_CLOEXEC)
    guard terminal >= 0 else { return false }
    defer { close(terminal) }
    return dup2(terminal, STDIN_FILENO) >= 0 && hasPerson
  }

  /// Returns true if the user answers with yes.
  package static func asks(_ question: String) -> Bool {
    flush()
    complain("\(question) [y/N]")
    return ["y", "yes"].contains(readLine()?.filter { !$0.isWhitespace }.lowercased())
  }

  /// Prints a line so that it appears at once, even in a file or a pipe.
  package static func say(_ line: String) {
    print(line.printable)
    flush()
  }

  /// Writes a line to standard error, after everything that was printed before.
  package static func complain(_ line: String) {
    flush()
    let bytes = Array("\(line)\n".utf8)
    var sent = 0
    while sent < bytes.count {
      let count = bytes[sent...].withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count) }
      if count < 0, errno != EINTR { return }
      sent += max(0, count)
    }
  }

  /// Flushes the printed text, so that it appears at once, even in a file or a pipe.
  package static func flush() { fflush(nil) }
}
