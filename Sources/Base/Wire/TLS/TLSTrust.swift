/// The identity stated by a peer's certificate.
package struct PeerIdentity: Hashable, Sendable {
  package var commonName: String?

  package init(commonName: String?) { self.commonName = commonName }
}

/// The input of a trust check: a peer's certificates and how the connection was made.
package struct TrustQuestion: Sendable {
  package enum Latch: Sendable {
    case handshake
    /// An open connection is judged again, because the trusted certificates have changed.
    case review
  }

  /// The chain in DER, leaf first, as the peer sent it.
  package var chain: [[UInt8]]
  /// The name or address that was dialled, which the certificate must state. Nil for accepted connections.
  package var host: String?
  /// The peer's IP address; nil when it has none.
  package var address: String?
  package var occasion: Latch

  package init(chain: [[UInt8]], host: String? = nil, address: String? = nil, occasion: Latch = .handshake) {
    self.chain = chain
    self.host = host
    self.address = address
    self.occasion = occasion
  }
}

/// Decides whether a peer is trusted. Runs on a pool thread, so it may block. A failure ends the handshake (or the open
/// connection), and its description is logged. If the check's rules change, `TLSSettings.judgeAgain` judges all
/// connections again.
package typealias TrustCheck = @Sendable (TrustQuestion) -> Result<PeerIdentity, any Error>

/// Whether a TLS listener asks its clients for certificates.
package enum ClientCertificates: Sendable {
  case ignored
  /// A client may omit its certificate. If it shows one, it must be trusted.
  case optional(TrustCheck)
  /// Clients without a trusted certificate are refused.
  case required(TrustCheck)

  var check: TrustCheck? {
    switch self {
    case .ignored: nil
    case .optional(let check), .required(let check): check
    }
  }

  var areRequired: Bool { if case .required = self { true } else { false } }
}
