import Glibc
import SystemCalls

/// Proves that a signal has gone to this whole process group, and not only to Leasehold's processes in it.
///
/// It is an idle shell in the group that blocks all signals, so /proc lists those that it has got. A sender that selects by
/// the program or by a word of the command line leaves it out. It has a name of its own, so that no job waits for its end.
package struct GroupProbe {
  private static let script = "printf group-probe 2>&- >/proc/self/comm\n"
  private static let maxStatusBytes = 1 << 20
  private static let pendingField = "ShdPnd:\t"
  /// Longer than the guard gathers the sightings of one signal.
  private static let proofLifetime = Duration.seconds(3)

  private let id: pid_t
  private var arrivals: [Int32: ContinuousClock.Instant] = [:]
  /// A signal stays pending for good, so it proves only its first arrival.
  private var spent: Set<Int32> = []

  /// Nil if it cannot start. Signals to the group then stay in doubt. It is killed when the calling thread ends.
  package init?() {
    guard let ends = try? ChildProcess.pipe() else { return nil }
    defer { for end in [ends.read, ends.write] { close(end) } }
    // The shell inherits both ends, so it waits for a second line for ever.
    for end in [ends.read, ends.write] { _ = fcntl(end, F_SETFD, 0) }
    let path = "/proc/self/fd/\(ends.read)"
    guard access(path, R_OK) == 0, write(ends.write, Self.script, Self.script.utf8.count) > 0 else { return nil }
    let words = ["/bin/sh", path].map { Array($0.utf8) }
    guard let id = try? WrappedCommand.start(words, blocksSignals: true) else { return nil }
    self.id = id
  }

  /// The signals that have reached the group since the last call, and only just now.
  package mutating func take() -> Set<Int32> {
    look()
    let recent = arrivals.filter { $0.value.duration(to: .now) < Self.proofLifetime }
    return Set(recent.keys.filter { spent.insert($0).inserted })
  }

  /// Dates the signals that have arrived. Call it regularly, or an early signal to the probe would pass for a later one.
  package mutating func look() {
    let status = (try? WholeFile.read("/proc/\(id)/status", maxBytes: Self.maxStatusBytes).get()) ?? []
    let line = String(decoding: status, as: UTF8.self).split(separator: "\n").first { $0.hasPrefix(Self.pendingField) }
    let mask = line.flatMap { UInt64($0.dropFirst(Self.pendingField.count), radix: 16) } ?? 0
    for number in SignalPipe.stopping where mask >> (number - 1) & 1 == 1 && arrivals[number] == nil {
      arrivals[number] = .now
    }
  }

  /// Only its parent may call this.
  package func end() {
    kill(id, SIGKILL)
    while waitpid(id, nil, 0) < 0, errno == EINTR {}
  }
}
