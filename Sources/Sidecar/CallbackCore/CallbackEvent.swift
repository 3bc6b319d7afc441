import DeliveryCore
import LeaseholdClientCore

/// What is at the path of the server's socket.
package enum SocketLook: Hashable, Sendable {
  /// `identity` changes when the server makes the socket anew.
  case listening(identity: String)
  case unusable(CallbackReport.Problem)

  package var isListening: Bool { if case .listening = self { true } else { false } }
}

/// The input of `CallbackState.step`. `name` is that of a subscriber.
package enum CallbackEvent: Sendable {
  /// It comes once a second, and so also lets the time pass.
  case looked(SocketLook)
  case woke
  case received([CallbackMessage], name: String)
  case streamEnded(name: String)
  /// `areDue` is nil if the sidecar has not told.
  case confirmed(areDue: [Bool]?)
  case connected(ticket: Int)
  case called(ticket: Int, CallOutcome)
  case sent(RoundOutcome, name: String)
  /// Why the folder of `disk` could not be measured; nil if it was.
  case measured(CallbackReport.Problem?)
  case listing(BlobListing.Event)
  /// No further call begins.
  case stopping
}

/// The output of `CallbackState.step`.
package enum CallbackAction: Hashable, Sendable {
  case subscribe(name: String)
  /// End the stream. The next one brings all open events at once.
  case resubscribe(name: String)
  /// No event waits under this former name any more.
  case retire(name: String)
  /// Ask the sidecar whether these deletions are still due, and answer with `confirmed`.
  case confirm([UInt64], name: String)
  /// Answer with `called`. For an event of a CI engine, `connected` goes before that.
  case call(Call, ticket: Int)
  /// Answer with `sent`.
  case send(Round, name: String)
  /// Answer with `woke`.
  case wake(after: Duration)
  /// Ask the server for its blobs, and answer with `listing`.
  case list
  /// Tell the sidecar how the list has ended.
  case closeList(ListStage)
  /// The answer to a part of the list.
  case readOn(Bool)
  /// The open connections may lead to a server that has been replaced.
  case dropConnections
  case log(CallbackNews)
}
