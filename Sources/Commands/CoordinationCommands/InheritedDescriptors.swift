import CommandSupport
import FoundationEssentials
import Glibc

/// The descriptors that a command would inherit, apart from standard input, output and error. SwiftNIO's are among them,
/// so a wrapper notes its caller's before it connects, and the guard closes the others.
enum InheritedDescriptors {
  static func list() throws(CommandFailure) -> [Int32] {
    guard let names = try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd") else {
      throw CommandFailure("cannot read /proc/self/fd, which is needed to run a command: mount /proc")
    }
    return names.compactMap { Int32($0) }.filter { $0 > STDERR_FILENO && fcntl($0, F_GETFD) == 0 }
  }
}
