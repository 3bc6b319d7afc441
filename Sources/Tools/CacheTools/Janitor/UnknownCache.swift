import DeliveryCore
import NIOCore

/// Finds out whether a sidecar lacks a cache. The event stream itself takes subscriptions to any name.
package enum UnknownCache {
  private static let answerTimeout = TimeAmount.seconds(2)

  /// The sidecar's message. Nil if it has the cache, does not answer, or is of a version that cannot tell. Blocks the
  /// thread.
  package static func reason(_ cache: String, eventSocketPath: String) -> String? {
    let ledger = FolderLedger(socketPath: eventSocketPath, cache: cache, answerTimeout: answerTimeout)
    do throws(FolderLedger.Failure) { try ledger.ask(.living([])) } catch {
      if case .unknownCache(let reason) = error { return reason }
    }
    return nil
  }
}
