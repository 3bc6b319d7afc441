import LogStorage
import PeerProtocol
import PeerTransport
import Raft
import StateMachine

/// The connections to the other members. Callable from any thread; no method blocks.
package protocol PeerLink: AnyObject, Sendable {
  /// Messages that cannot be delivered now are dropped, because Raft repeats them.
  func send(_ messages: [(to: NodeID, message: PeerMessage)])
  /// Sets the current members, including this one, and the members that have left the cluster.
  func setMembers(_ members: [ClusterMember], removed: [UInt64])
  /// Sends a complete state to the addressee of `message`, the Raft message that names it. `completion` receives nil
  /// when the other member has the state, otherwise the reason why not.
  func sendState(
    _ state: StateMachine, _ message: Message, completion: @escaping @Sendable (_ failure: String?) -> Void)
}

/// Connects a member once its identity is known.
package typealias PeerConnector = (MemberIdentity, any PeerReceiver) -> any PeerLink

/// The link of a member that is alone.
package final class NoPeers: PeerLink {
  package init() {}
  package func send(_ messages: [(to: NodeID, message: PeerMessage)]) {}
  package func setMembers(_ members: [ClusterMember], removed: [UInt64]) {}
  package func sendState(
    _ state: StateMachine, _ message: Message, completion: @escaping @Sendable (_ failure: String?) -> Void
  ) { completion("this member has no peers") }
}

/// A member's connections over the network.
package final class TransportLink: PeerLink {
  private let transport: PeerTransport

  package init(_ transport: PeerTransport) { self.transport = transport }

  package func send(_ messages: [(to: NodeID, message: PeerMessage)]) { transport.send(messages) }

  package func setMembers(_ members: [ClusterMember], removed: [UInt64]) {
    transport.setPeers(members.map { PeerAddress(id: $0.id, urls: $0.peerURLs) }, removed: Set(removed))
  }

  package func sendState(
    _ state: StateMachine, _ message: Message, completion: @escaping @Sendable (_ failure: String?) -> Void
  ) {
    let mark: [UInt8]
    do throws(PeerProtocolError) { mark = try message.encoded() } catch { return completion("\(error)") }
    transport.sendSnapshot(StateSource(state, mark: mark), to: message.to) { result in
      switch result {
      case .success: completion(nil)
      case .failure(let failure): completion(failure.description)
      }
    }
  }
}
