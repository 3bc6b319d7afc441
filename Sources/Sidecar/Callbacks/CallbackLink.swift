import DeliveryCore
import LeaseholdCallbackCore
import LeaseholdClientCore

/// What a callback asks of its sidecar. `DirectLink` passes values within this process. `RelayedLink` is for an attached
/// sidecar, and encodes them for its member.
package protocol CallbackLink: Sendable {
  /// Passes the events to `take`, with their refs, until the subscription ends or the task is cancelled.
  func follow(_ subscription: Subscription, _ take: @Sendable ([CallbackMessage]) async -> Void) async throws(OpFailure)
  /// Whether each of these deletions is still due. The answer knows each use that was answered before the question.
  func areDue(_ sequences: [UInt64], for name: String) async throws(OpFailure) -> [Bool]
  /// Throws `nosub` if the name has never subscribed. `disk` is what a server would report of its disk.
  func send(_ ops: [SubscriberOp], disk: ServerFolder.Space?, as name: String) async throws(OpFailure) -> Receipt
  func forget(_ name: String) async throws(OpFailure)

  /// Whether one of the first entries is live, and has a size. One without a size may come from a request that has missed.
  func hasBlobs(in cache: String) async throws(OpFailure) -> Bool
  func tell(_ stage: ListStage, in cache: String) async throws(OpFailure)
  func adopt(_ adoptions: BlobListing.Adoptions, in cache: String) async throws(OpFailure)
}

extension CallbackLink {
  /// How many entries `hasBlobs` looks at.
  static var sampledEntries: Int { 16 }
}
