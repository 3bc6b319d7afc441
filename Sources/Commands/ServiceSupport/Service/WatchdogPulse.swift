import LeaseholdSettings
import LogStorage
import Logging
import NIOCore
import NIOPosix
import Primitives
import Synchronization

/// A part of the service that must answer, or else systemd's watchdog restarts the service.
package struct VitalPart: Sendable {
  package var name: String
  /// Calls the argument as soon as the part has time for it.
  var ask: @Sendable (@escaping @Sendable () -> Void) -> Void

  package init(name: String, ask: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void) {
    self.name = name
    self.ask = ask
  }

  /// The threads of connections, and those of the background tasks.
  package static func common(_ group: MultiThreadedEventLoopGroup) -> [VitalPart] {
    group.makeIterator().map { loop in VitalPart(name: "connections") { loop.execute($0) } }
      + [VitalPart(name: "background tasks") { answer in Task { answer() } }]
  }
}

/// Asks the parts of a service whether they live, at the intervals of systemd's watchdog.
struct WatchdogPulse {
  private final class Answer: Sendable { let isGiven = Atomic(false) }

  private var watchdog: Watchdog
  private let logger: Logger
  private var answers: [(part: String, answer: Answer)] = []
  private var lastVerdict = Watchdog.Verdict.alive

  /// - Parameter milliseconds: the time after which systemd restarts a silent service.
  init(milliseconds: Int64, logger: Logger) {
    watchdog = Watchdog(milliseconds: milliseconds, at: .now)
    self.logger = logger
  }

  var nextLook: MonotonicTime { watchdog.nextLook }

  /// Call it at `nextLook`. Returns whether the service is alive.
  mutating func look(at parts: [VitalPart]) -> Bool {
    let silent = answers.filter { !$0.answer.isGiven.load(ordering: .acquiring) }.map(\.part)
    let verdict = watchdog.look(silent: silent, waitsForDisk: !silent.isEmpty && DiskWait.isUnderWay, at: .now)
    if verdict == .alive { ask(parts) }
    if verdict != lastVerdict { log(verdict) }
    lastVerdict = verdict
    if case .hangs = verdict { return false }
    return true
  }

  private mutating func ask(_ parts: [VitalPart]) {
    answers = parts.map { part in
      let answer = Answer()
      part.ask { answer.isGiven.store(true, ordering: .releasing) }
      return (part.name, answer)
    }
  }

  private func log(_ verdict: Watchdog.Verdict) {
    switch verdict {
    case .alive: logger.info("all parts of this process answer again")
    case .waitsForDisk(let parts):
      logger.warning(
        "the disk takes long to respond; a restart by systemd's watchdog would not help",
        metadata: ["waiting": "\(parts.joined(separator: ", "))"])
    case .hangs(let parts):
      logger.error(
        "a part of this process does not answer; if that goes on, systemd's watchdog restarts the service",
        metadata: ["silent": "\(parts.joined(separator: ", "))"])
    }
  }
}
