import Primitives

/// Decides when systemd's watchdog hears that the service is alive. It does while all parts of the service answer.
///
/// A restart does not help against a disk that has stopped: the next process would wait for the same disk, and would
/// first have to read the state again. So a service whose threads wait for the disk counts as alive.
package struct Watchdog: Sendable {
  package enum Verdict: Hashable, Sendable {
    case alive
    /// These parts have not answered, and the disk is the reason.
    case waitsForDisk([String])
    /// These parts do not answer. Systemd restarts the service if that goes on.
    case hangs([String])
  }

  private let halfMilliseconds: Int64
  package private(set) var nextLook: MonotonicTime

  /// - Parameter milliseconds: the time after which systemd restarts a silent service.
  package init(milliseconds: Int64, at now: MonotonicTime) {
    halfMilliseconds = max(1, milliseconds / 2)
    nextLook = now
  }

  /// Call it at `nextLook`.
  /// - Parameter silent: the parts that have not answered since they were last asked.
  package mutating func look(silent: [String], waitsForDisk: Bool, at now: MonotonicTime) -> Verdict {
    guard !silent.isEmpty else {
      nextLook = now.advanced(byMilliseconds: halfMilliseconds)
      return .alive
    }
    // Look again soon: an answer that comes late must still reach systemd in time.
    nextLook = now.advanced(byMilliseconds: max(1, halfMilliseconds / 8))
    return waitsForDisk ? .waitsForDisk(silent) : .hangs(silent)
  }
}
