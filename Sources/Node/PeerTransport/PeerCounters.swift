import Synchronization

/// Traffic between this member and one peer. Event loops and senders update it; any thread may read it.
final class PeerCounters: Sendable {
  let bytesSent = Atomic<UInt64>(0)
  let bytesReceived = Atomic<UInt64>(0)
  let messagesSent = Atomic<UInt64>(0)
  let messagesReceived = Atomic<UInt64>(0)
  let messagesDropped = Atomic<UInt64>(0)
  /// Round trips of the urgent connection's pings.
  let roundTrips = Mutex(RoundTrips())
  /// Attempts to connect that failed.
  let failures = Atomic<UInt64>(0)
}

extension Atomic<UInt64> {
  func add(_ amount: Int) { wrappingAdd(UInt64(amount), ordering: .relaxed) }
  var value: UInt64 { load(ordering: .relaxed) }
}

/// The state of one peer for metrics.
package struct PeerStatus: Hashable, Sendable {
  package var id: UInt64
  /// Whether this member's connections for the two lanes are established.
  package var isUrgentConnected: Bool
  package var isBulkConnected: Bool
  /// Connections to and from the peer, including those for snapshots.
  package var activeStreams: Int
  /// Bytes of frames, without TLS.
  package var bytesSent: UInt64
  package var bytesReceived: UInt64
  package var messagesSent: UInt64
  package var messagesReceived: UInt64
  /// Messages that were not sent, because there was no connection or the queue was full.
  package var messagesDropped: UInt64
  /// Bytes that are waiting for the bulk connection.
  package var bulkBacklogBytes: Int
  package var roundTrips: RoundTrips
  package var connectFailures: UInt64
}
