import PeerProtocol

/// Receives messages and snapshots from a transport.
package protocol PeerReceiver: Sendable {
  /// Receives the messages that one connection delivered in one turn of its event loop, in order. Called on that event
  /// loop, so it must not block. Raft messages have `sender` as their sender and this member as their addressee.
  func received(_ messages: [PeerMessage], from sender: UInt64)
  /// Messages to `peer` on the bulk lane have been lost, or may have been: the connection ended, or its queue was full.
  /// Called at most once in each turn of an event loop. Must not block.
  func disconnected(_ peer: UInt64)
  /// `peer` says that this member has been removed from the cluster. Must not block.
  func expelled(by peer: UInt64)
  /// Returns the response to `describe`: cluster ID and members, opaque here. Must not block.
  func describe() -> [UInt8]
  /// The same for a member of this cluster, with what is known about it. Must not block; `answer` is called on any
  /// thread, unless this member stops first.
  func describe(to member: UInt64, hasLostData: Bool, _ answer: @escaping @Sendable ([UInt8]) -> Void)
  /// Accepts a snapshot, or throws the reason why it is not wanted. Called on a thread that may block. The sink of an
  /// earlier snapshot may still exist; it is abandoned after this call has returned a new one.
  /// - Parameter sender: a member, or a peer that claims to be one and that this member does not know yet.
  func snapshotOffered(_ offer: SnapshotOffer, from sender: UInt64) throws(SnapshotRefusal) -> any SnapshotSink
}

/// Stores an incoming snapshot. Calls come one at a time, on threads that may block.
package protocol SnapshotSink: AnyObject, Sendable {
  /// Stores the next bytes. After a lost connection, stored bytes are not sent again.
  func append(_ bytes: [UInt8]) throws(SnapshotRefusal)
  /// Discards the stored bytes, because the stream starts again.
  func restart() throws(SnapshotRefusal)
  /// All bytes have arrived and their checksum is right. When this method returns, the sender learns that the transfer
  /// has succeeded, so the snapshot must be durable by then.
  func finish() throws(SnapshotRefusal)
  /// The transfer has ended without success. This is the last call, either instead of `finish` or after it has failed.
  func abandon()
}

/// A snapshot to send: a stream of bytes that can be opened several times and always has the same content.
package protocol SnapshotSource: Sendable {
  /// Identifies the state for the receiver. `Message.encoded` provides it: the Raft message that names the snapshot.
  var mark: [UInt8] { get }
  /// The size, if it is known before the end.
  var byteCount: UInt64? { get }
  /// Called on a thread that may block.
  func open(at offset: UInt64) throws -> any SnapshotStream
}

/// Reads a snapshot. Calls come one at a time, on threads that may block.
package protocol SnapshotStream: AnyObject, Sendable {
  /// Returns the next bytes, at most `limit`; none at the end.
  func read(upTo limit: Int) throws -> [UInt8]
}

/// The reason why a snapshot was not delivered.
package enum SnapshotFailure: Error, Hashable, Sendable, CustomStringConvertible {
  case refused(SnapshotRefusal)
  /// The connection could not be made, or was lost repeatedly without progress.
  case unreachable(String)
  /// The snapshot could not be read.
  case source(String)
  /// The peer does not exist, or has left the cluster.
  case unknownPeer
  /// Another snapshot to the same peer has replaced this one.
  case replaced
  case stopped

  package var description: String {
    switch self {
    case .refused(let refusal): "\(refusal)"
    case .unreachable(let reason): "the peer cannot be reached: \(reason)"
    case .source(let reason): "the snapshot cannot be read: \(reason)"
    case .unknownPeer: "there is no such peer"
    case .replaced: "another snapshot has taken its place"
    case .stopped: "the member is stopping"
    }
  }
}
