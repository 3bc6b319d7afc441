import PeerTransport
import ServerMetrics

extension PeerTransport {
  /// Registers the traffic with each other member under etcd's names. A peer appears after its first connection, and
  /// its figures remain after it has left the cluster.
  package func observe(in registry: MetricsRegistry, memberID: UInt64) {
    registry.onScrape { [self] in
      for peer in status { peer.show(in: registry, memberID: memberID) }
    }
  }
}

extension PeerStatus {
  fileprivate func show(in registry: MetricsRegistry, memberID: UInt64) {
    let id = String(self.id, radix: 16)
    let counters: [(String, String, String, UInt64)] = [
      ("etcd_network_peer_sent_bytes_total", "Bytes sent to a peer.", "To", bytesSent),
      ("etcd_network_peer_received_bytes_total", "Bytes received from a peer.", "From", bytesReceived),
      ("etcd_network_peer_sent_failures_total", "Messages to a peer that were dropped.", "To", messagesDropped),
    ]
    for (name, help, label, value) in counters {
      registry.computedCounter(name, help, labels: [(label, id)]) { Double(value) }
    }
    let isActive = isUrgentConnected && isBulkConnected
    registry.computedGauge(
      "etcd_network_active_peers", "1 while connected to a peer.",
      labels: [("Local", String(memberID, radix: 16)), ("Remote", id)]
    ) { isActive ? 1 : 0 }
    registry.histogram(
      "etcd_network_peer_round_trip_time_seconds", "Round-trip time of a ping to a peer, in seconds.",
      upperBounds: RoundTrips.upperBoundsSeconds, labels: [("To", id)]
    ).replace(counts: roundTrips.counts, sum: roundTrips.sumSeconds)
  }
}
