import CommandSupport
import Synchronization

/// Tells the user why a command is waiting, once for each outage, and that it goes on.
package final class OutageNotice: Sendable {
  /// After so long without an answer, the command says that it has none.
  package static let silence = Duration.seconds(3)
  /// Another reason within this time is not shown, so that reasons which take turns do not fill the log.
  private static let repetitionPause = Duration.seconds(30)

  private let consequence: String
  private let recovery: String?
  private let shown = Mutex<(reason: String, time: ContinuousClock.Instant)?>(nil)
  private let observer = Mutex<(@Sendable () -> Void)?>(nil)

  package init(_ consequence: String, recovery: String? = nil) {
    self.consequence = consequence
    self.recovery = recovery
  }

  /// `action` is called after each reason that is shown.
  package func onFailure(_ action: @escaping @Sendable () -> Void) { observer.withLock { $0 = action } }

  package func fail(_ reason: String) {
    shown.withLock { shown in
      if let shown, shown.reason == reason || .now - shown.time < Self.repetitionPause { return }
      shown = (reason, .now)
      Console.complain("leasehold: \(consequence), trying again: \(reason)".printable)
      observer.withLock { $0 }?()
    }
  }

  package func succeed() {
    guard shown.withLock({ $0.take() }) != nil, let recovery else { return }
    Console.complain("leasehold: \(recovery)".printable)
  }
}
