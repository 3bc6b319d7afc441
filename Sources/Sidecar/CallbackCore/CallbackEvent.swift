import DeliveryCore
import LeaseholdClientCore

/// What is at the path of the server's socket.
package enum SocketLook: Hashable, Sendable {
  /// `identity` changes when the server makes the socket anew.
  case listening(identity: String)
  case unusable(CallbackReport.Problem)

  package var isListening: Bool { if case .listening = self { true } else { false } }
}

/// The input of `CallbackState.step`.
package enum CallbackEvent: Sendable {
  /// It comes once a second, and so also lets the time pass.
  case looked(SocketLook)
  case received([StreamMessage])
  case streamEnded
  /// `areDue` is nil if the sidecar has not told.
  case confirmed(areDue: [Bool]?)
  case called(ServerCall, CallOutcome)
  case sent(RoundOutcome)
  /// Why the folder of `disk` could not be measured; nil if it was.
  case measured(CallbackReport.Problem?)
  case listingBegan(BlobListReader.Start)
  case listed([UInt8])
  case listingEnded(BlobListing.Ending)
  case closingFailed(reason: String)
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
  case confirm(lines: [String])
  /// Answer with `called`.
  case call(ServerCall)
  /// Send the lines and then the adoptions, and answer with `sent`.
  case send(lines: [String], adoptions: [CacheState.Report])
  /// Ask the server for its blobs. Answer with `listingBegan`, with `listed` for each part, and with `listingEnded`.
  case list
  /// Tell the sidecar how the list has ended. Answer with `closingFailed` if that fails.
  case closeList(ListStage)
  /// The answer to `listed`.
  case readOn(Bool)
  /// End the stream. The next one brings all open events at once.
  case resubscribe
  /// The open connections may lead to a server that has been replaced.
  case dropConnections
  case log(CallbackNews)
}
