import Synchronization

/// The current trust store. It is replaced as a whole when files change, so read `current` again for each check.
package final class LiveTrust: Sendable {
  private let store: Mutex<TrustStore>

  package init(_ store: TrustStore) { self.store = Mutex(store) }

  package var current: TrustStore { store.withLock { $0 } }

  package func replace(_ new: TrustStore) { store.withLock { $0 = new } }
}
