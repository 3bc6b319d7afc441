import NodeCore
import Primitives
import StateMachine
import Synchronization

/// Users and roles as this member has applied them. Every request reads them, from any thread, without the state's
/// lock. While authentication is disabled that costs one atomic load.
package final class AuthGate: Sendable {
  private let enabled: Atomic<Bool>
  private let current: Mutex<AuthState>
  package let tokens: TokenStore

  package init(_ state: AuthState, tokenTTLSeconds: Int64 = 300) {
    enabled = Atomic(state.isEnabled)
    current = Mutex(state)
    tokens = TokenStore(ttlMilliseconds: tokenTTLSeconds * 1_000)
  }

  /// Whether authentication is enabled.
  package var isEnabled: Bool { enabled.load(ordering: .acquiring) }

  package var state: AuthState { current.withLock { $0 } }

  /// Called by the thread that applies, before it answers any proposal.
  package func publish(_ state: AuthState) {
    current.withLock { $0 = state }
    enabled.store(state.isEnabled, ordering: .releasing)
  }
}
