import DeliveryCore
import HostSupport

/// Decides about the messages of a `JanitorConnection`, and does what follows from them.
package protocol EvictionWorker {
  /// The end of the subscriber's usual name, and the number of events that may be without an answer.
  var subscription: (suffix: String, inflight: Int) { get }
  /// Work is under way whose result is not known yet.
  var isBusy: Bool { get }
  /// Work waits that should not be slowed down by waiting for messages.
  var hasUrgentWork: Bool { get }
  /// The disk is about to be full, so the calls have to come more often.
  var isHurried: Bool { get }
  /// How long the next calls can wait unless a message or a signal comes; nil if they cannot.
  var sleep: (wakeup: Wakeup, milliseconds: Int64)? { get }
  var totals: Janitor.Totals { get }
  /// Sums up in one line what has been done so far.
  var summary: String { get }
  /// Says where a blob should be, for a dry run that has found none.
  var misplacement: String { get }

  /// Returns the answers to these messages: lines to send, each with its LF. `now` is in milliseconds on a monotonic
  /// clock.
  mutating func take(_ messages: [ReceivedMessage], at now: Int64) -> [UInt8]
  /// Returns the lines to send. Called several times a second.
  mutating func tend(at now: Int64) -> [UInt8]
  /// Called several times a second, also without a connection. `now` is in milliseconds since 1970.
  mutating func keepHouse(now: Int64)
  /// Called when the connection is lost.
  mutating func disconnected()
}

extension EvictionWorker {
  package var hasUrgentWork: Bool { false }
  package var isHurried: Bool { false }
  package var sleep: (wakeup: Wakeup, milliseconds: Int64)? { nil }
}
