import Glibc

/// An error that ends a command, with a line on standard error and an exit code.
package struct CommandFailure: Error, CustomStringConvertible {
  /// The codes are those of sysexits.h, if it has a suitable one.
  package enum Code: Int32, CaseIterable, Sendable {
    case failed = 1
    /// No such entry, cache or confirmation.
    case unknown = 3
    /// The entry is being evicted and cannot be kept.
    case evicting = 4
    /// `clean` has not reached its size limit or the minimum free space.
    case limitNotReached = 5
    /// The confirmation was rejected, or the pipeline is cancelled.
    case refused = 6
    /// Nobody has decided the confirmation in time.
    case timedOut = 7
    case usage = 64
    /// The server does not answer, or the store is unavailable.
    case unavailable = 69
    case notPermitted = 77
    /// The leadership or the lock was lost, or not won in time.
    case lost = 75
  }

  package let description: String
  package let code: Code

  package init(_ description: String, code: Code = .failed) {
    self.description = description
    self.code = code
  }

  /// Prints the error, and ends the process with its code.
  package func exit() -> Never {
    Console.complain("Error: \(description.printable)")
    Glibc.exit(code.rawValue)
  }
}
