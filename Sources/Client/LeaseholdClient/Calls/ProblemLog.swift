import Logging
import Synchronization

/// Logs a lasting problem once, however often the attempts fail.
final class ProblemLog: Sendable {
  /// A problem that comes back after this time is a new one.
  private static let calmSeconds = 600

  let logger: Logger
  private let lastSeen = Mutex<[String: ContinuousClock.Instant]>([:])
  private let isAway = Atomic(false)

  init(_ logger: Logger) { self.logger = logger }

  /// `problem` is one of a few fixed texts. `reason` has the values.
  func note(_ problem: String, reason: String, level: Logger.Level = .error) {
    let now = ContinuousClock.now
    let last = lastSeen.withLock { $0.updateValue(now, forKey: problem) }
    let isKnown = last.map { now - $0 < .seconds(Self.calmSeconds) } ?? false
    logger.log(level: isKnown ? .debug : level, "\(problem): \(reason)")
  }

  /// Logs the failure of a call that will be repeated.
  func note(_ error: LeaseholdError) {
    switch error.kind {
    case .taskCancelled: break
    case .unavailable:
      let isKnown = isAway.exchange(true, ordering: .relaxed)
      logger.log(level: isKnown ? .debug : .warning, "Leasehold is unavailable, trying again: \(error)")
    default: note("the calls to Leasehold fail (\(error.kind))", reason: error.description)
    }
  }

  func noteAnswer() {
    if isAway.exchange(false, ordering: .relaxed) { logger.info("Leasehold answers again") }
  }
}
