import NIOCore
import PeerProtocol
import Primitives
import Wire

/// A member's TLS settings for connections with peers. As in etcd, it uses one certificate for both directions, or a
/// separate one for dialling.
package struct PeerTLS: Sendable {
  /// The member's own certificate, and the requirements for peers that connect.
  package var settings: TLSSettings
  /// The settings for dialling, with the certificate that is presented then.
  package var diallingSettings: TLSSettings
  /// Checks the certificates of peers that this member dials.
  package var serverCheck: TrustCheck

  package init(settings: TLSSettings, diallingSettings: TLSSettings? = nil, serverCheck: @escaping TrustCheck) {
    self.settings = settings
    self.diallingSettings = diallingSettings ?? settings
    self.serverCheck = serverCheck
  }
}

package struct PeerTransportConfiguration: Sendable {
  package var clusterID: UInt64
  package var memberID: UInt64
  /// URLs at which peers reach this member.
  package var advertisedURLs: [String]
  /// Needed for `https` URLs and for secure listeners.
  package var tls: PeerTLS?
  package var timing = PeerTiming()
  package var limits = PeerLimits()

  package init(clusterID: UInt64, memberID: UInt64, advertisedURLs: [String], tls: PeerTLS? = nil) {
    self.clusterID = clusterID
    self.memberID = memberID
    self.advertisedURLs = advertisedURLs
    self.tls = tls
  }
}

/// Timeouts and intervals. The defaults are for production; tests use shorter ones.
package struct PeerTiming: Sendable {
  package var connectTimeout = TimeAmount.seconds(5)
  /// Applies to the TLS handshake, and again to hello and welcome.
  package var handshakeTimeout = TimeAmount.seconds(5)
  /// The side that dialled sends a ping at this interval.
  package var pingInterval = TimeAmount.seconds(1)
  /// A connection without any data for this long is closed. The limit is longer on lanes where a large frame may be
  /// under way.
  package var urgentSilence = TimeAmount.seconds(3)
  package var bulkSilence = TimeAmount.seconds(15)
  /// The limit for a connection whose peer has been heard on another one meanwhile. It grows if new connections do not
  /// help.
  package var stallSilence = TimeAmount.seconds(2)
  /// Wait between two attempts to connect. It doubles from the first to the second value, and is shortened at random by
  /// up to a half.
  package var minBackoff = TimeAmount.milliseconds(50)
  package var maxBackoff = TimeAmount.seconds(1)
  /// Time for which a partly received snapshot is kept after its connection was lost.
  package var snapshotMemory = TimeAmount.minutes(1)
  /// Number of consecutive connections without progress after which a snapshot fails.
  package var maxSnapshotAttempts = 12

  package init() {}

  func silence(_ purpose: PeerPurpose) -> TimeAmount { purpose == .urgent ? urgentSilence : bulkSilence }
}

/// Limits for the messages that wait for one connection. Further messages are dropped.
package struct PeerLimits: Sendable {
  package var urgentMessages = Limits.maxUrgentBacklogMessages
  package var urgentBytes = Limits.maxUrgentBacklogBytes
  package var bulkMessages = Limits.maxBulkBacklogMessages
  package var bulkBytes = Limits.maxBulkBacklogBytes

  package init() {}
}

/// The ID and URLs of one peer.
package struct PeerAddress: Hashable, Sendable {
  package var id: UInt64
  package var urls: [String]

  package init(id: UInt64, urls: [String]) {
    self.id = id
    self.urls = urls
  }
}
