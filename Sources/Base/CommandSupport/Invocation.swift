import CLinux
import Glibc
import Synchronization

/// How this process was started.
package enum Invocation {
  private static let signalsAtStart = Mutex((blocked: sigset_t(), ignored: sigset_t()))

  /// Must be called first, and on the main thread, because other threads block other signals.
  package static func noteSignals() {
    signalsAtStart.withLock { signals in
      pthread_sigmask(SIG_BLOCK, nil, &signals.blocked)
      for number in 1..<NSIG {
        var action = sigaction()
        sigaction(number, nil, &action)
        let isIgnored = unsafeBitCast(action.__sigaction_handler.sa_handler, to: Int.self) == 1
        if isIgnored { sigaddset(&signals.ignored, number) }
      }
    }
  }

  /// The signals that the caller has blocked, and those that it has set to be ignored.
  static var signals: (blocked: sigset_t, ignored: sigset_t) { signalsAtStart.withLock { $0 } }

  package static func ignores(_ signal: Int32) -> Bool {
    signalsAtStart.withLock { sigismember(&$0.ignored, signal) == 1 }
  }

  /// The words after `--` as they were given, which need not be UTF-8.
  package static var wrappedWords: [[UInt8]] {
    Array(((try? rawArguments()) ?? []).drop { !$0.elementsEqual("--".utf8) }.dropFirst())
  }

  /// Bytes that are not UTF-8 become U+FFFD.
  package static func arguments() throws(CommandFailure) -> [String] {
    try rawArguments().map { String(decoding: $0, as: UTF8.self) }
  }

  /// Swift's runtime finds the arguments through /proc, and reports none if that fails.
  package static func rawArguments() throws(CommandFailure) -> [[UInt8]] {
    guard let first = leasehold_arguments() else {
      guard !CommandLine.arguments.isEmpty else { throw CommandFailure("cannot read the arguments: mount /proc") }
      return CommandLine.arguments.map { Array($0.utf8) }
    }
    let texts = (0...).lazy.map { first[$0] }.prefix { $0 != nil }.compactMap(\.self)
    return texts.map { text in (0...).lazy.map { UInt8(truncatingIfNeeded: text[$0]) }.prefix { $0 != 0 }.map(\.self) }
  }

  /// Erases all but the first arguments, both for this process and for `ps` and `pkill -f`.
  package static func eraseArguments(keeping count: Int) {
    guard let first = leasehold_arguments() else { return }
    let texts = (0...).lazy.map { first[$0] }.prefix { $0 != nil }.compactMap(\.self)
    for text in texts.dropFirst(count) { memset(text, 0, strlen(text)) }
  }

  /// The bytes of a path that was derived from an argument. Each name that is not UTF-8 is as the user has typed it.
  package static func typedBytes(of path: String) -> [UInt8] {
    guard path.unicodeScalars.contains("\u{fffd}") else { return Array(path.utf8) }
    let slash = UInt8(ascii: "/")
    let typedNames = ((try? rawArguments()) ?? []).flatMap { $0.split(separator: slash) }
    let names = Array(path.utf8).split(separator: slash, omittingEmptySubsequences: false).map { name in
      typedNames.first { String(decoding: $0, as: UTF8.self).utf8.elementsEqual(name) } ?? name
    }
    return Array(names.joined(separator: [slash]))
  }

  /// The name of the program, for the commands that it recommends.
  package static var programName: String {
    (try? arguments())?.first?.split(separator: "/").last.map(String.init) ?? "leasehold"
  }
}
