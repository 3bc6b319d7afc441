import DeliveryCore
import LeaseholdClientCore

/// Each lane has its own subscription and its own connections, so a cancel does not wait behind evictions.
package enum CallbackLane: Int, CaseIterable, Sendable {
  case notices
  case evictions
}

/// What is at the path of the server's socket.
package enum SocketLook: Hashable, Sendable {
  /// `identity` changes when the server makes the socket anew.
  case listening(identity: String)
  case unusable(CallbackReport.Problem)
}

/// The input of `CallbackState.step`.
package enum CallbackEvent: Sendable {
  /// It comes once a second, and so also lets the time pass.
  case looked(SocketLook)
  case received(CallbackLane, [StreamMessage])
  case streamEnded(CallbackLane)
  /// `areDue` is nil if the sidecar has not told.
  case confirmed(CallbackLane, areDue: [Bool]?)
  case called(CallbackLane, ServerCall, CallOutcome)
  case sent(CallbackLane, RoundOutcome)
  /// Why the folder of `disk` could not be measured; nil if it was.
  case measured(CallbackReport.Problem?)
  case listed(status: Int, [UInt8])
  case listingEnded(BlobListing.Ending)
  /// No further call begins.
  case stopping
}

package enum RoundOutcome: Hashable, Sendable {
  case complete
  case answersFailed(reason: String)
  case adoptionsFailed(reason: String)
}

/// The output of `CallbackState.step`.
package enum CallbackAction: Hashable, Sendable {
  /// Send these lines to the sidecar, and answer with `confirmed`.
  case confirm(CallbackLane, lines: [String])
  /// Answer with `called`.
  case call(CallbackLane, ServerCall)
  /// Send the lines and then the adoptions, and answer with `sent`.
  case send(CallbackLane, lines: [String], adoptions: [CacheState.Report])
  /// Ask the server for its blobs. Answer with `listed` for each part, and with `listingEnded`.
  case list
  /// The answer to `listed`.
  case readOn(Bool)
  /// End the stream. The next one brings all open events at once.
  case resubscribe(CallbackLane)
  /// The open connections may lead to a server that has been replaced.
  case dropConnections
  case warn(CallbackReport.Problem)
  case warnOfDisk(CallbackReport.Problem)
  case tellRecovery
}
