import Logging
import Synchronization

/// Logs the failures of work that is tried again. A failure that repeats is logged once, and again every hour.
package final class FailureLog: Sendable {
  /// A failure that has not come for this long is a new one.
  private static let memory = Duration.seconds(60)
  private static let reminderInterval = Duration.seconds(3_600)

  private let logger: Logger
  private let level: Logger.Level
  private let known = Mutex<[String: (logged: ContinuousClock.Instant, last: ContinuousClock.Instant)]>([:])

  package init(_ logger: Logger, level: Logger.Level = .warning) {
    self.logger = logger
    self.level = level
  }

  package func note(_ message: Logger.Message, metadata: Logger.Metadata) {
    let name = "\(message) \(metadata.sorted { $0.key < $1.key })"
    let now = ContinuousClock.now
    let isNews = known.withLock { known in
      known = known.filter { now - $0.value.last < Self.memory && now - $0.value.logged < Self.reminderInterval }
      defer { known[name, default: (now, now)].last = now }
      return known[name] == nil
    }
    if isNews { logger.log(level: level, message, metadata: metadata) }
  }
}
