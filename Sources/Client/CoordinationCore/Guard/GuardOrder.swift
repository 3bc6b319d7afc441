import Primitives

/// What the wrapper, such as `leasehold lock`, tells its guard. Each order is one line in a pipe.
package enum GuardOrder: Hashable, Sendable {
  /// The command may run without a deadline.
  case free
  /// The command may run. It gets SIGTERM at `stop` and SIGKILL at `kill`, unless a later order moves these times.
  case until(stop: MonotonicTime, kill: MonotonicTime)
  /// The command gets SIGTERM now, and SIGKILL after this time at the latest.
  case stop(graceMilliseconds: Int32)
  /// The wrapper has got this signal.
  case signal(Signal)

  package var line: String {
    switch self {
    case .free: "free"
    case .until(let stop, let kill): "until \(stop.nanoseconds) \(kill.nanoseconds)"
    case .stop(let grace): "stop \(grace)"
    case .signal(let signal): "signal \(signal.number)"
    }
  }

  package init?(line: String) {
    let words = line.split(separator: " ")
    let numbers = words.dropFirst().compactMap { Int64($0) }
    guard numbers.count == words.count - 1 else { return nil }
    switch (words[0], numbers.count) {
    case ("free", 0): self = .free
    case ("until", 2):
      self = .until(stop: MonotonicTime(nanoseconds: numbers[0]), kill: MonotonicTime(nanoseconds: numbers[1]))
    case ("stop", 1): self = .stop(graceMilliseconds: Int32(clamping: numbers[0]))
    case ("signal", 1): self = .signal(Signal(Int32(clamping: numbers[0])))
    default: return nil
    }
  }
}
