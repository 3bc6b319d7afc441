import CLinux

/// How this process was started.
package enum Invocation {
  /// Swift's runtime finds the arguments through /proc, and reports none if that fails.
  package static func arguments() throws(CommandFailure) -> [String] {
    if let first = leasehold_arguments() {
      return (0...).lazy.map { first[$0] }.prefix { $0 != nil }.compactMap { $0.map { String(cString: $0) } }
    }
    guard !CommandLine.arguments.isEmpty else { throw CommandFailure("cannot read the arguments: mount /proc") }
    return CommandLine.arguments
  }

  /// The name of the program, for the commands that it recommends.
  package static var programName: String {
    (try? arguments())?.first?.split(separator: "/").last.map(String.init) ?? "leasehold"
  }
}
