import LeaseholdSettings
import Logging
import PKI
import Wire

/// TLS of the client and metrics ports. libcrypto decides whom to trust; `Wire` handles the connections.
package enum ClientTLS {
  /// Nil without TLS.
  package static func load(_ node: NodeSettings, visitors: ClientPortVisitors, logger: Logger) throws -> TLSMaterial? {
    guard let settings = node.clientTLS else { return nil }
    return try TLSMaterial(
      certificate: settings.certificateFile, key: settings.keyFile, selfSigned: settings.selfSigned, purpose: .server,
      trust: .init(
        authorities: settings.trustedCAFile, revocations: settings.revocationListFile,
        check: settings.revocationCheck),
      choices: node.tls, members: MemberFiles(of: node), logger: logger
    ) { trust in
      guard let trust else { return .ignored }
      visitors.follow(trust)
      return .required { question in
        let verdict = judge(question, trust.current, settings.allowedHostnames)
        if question.occasion == .handshake, let leaf = question.chain.first { visitors.note(verdict, on: leaf) }
        return verdict.map { PeerIdentity(commonName: $0.commonName) }
      }
    }
  }

  /// - Parameter allowed: the certificate must contain one of these host names; empty for no restriction.
  package static func judge(
    _ question: TrustQuestion, _ store: TrustStore, _ allowed: [String]
  ) -> Result<VerifiedPeer, any Error> {
    var verdict = store.verify(chainDER: question.chain, purpose: .client, occasion: question.trustOccasion)
    if case .success = verdict, !allowed.isEmpty {
      // One matching name suffices. If none matches, the last error is returned.
      for name in allowed {
        verdict = store.verify(
          chainDER: question.chain, purpose: .client, hostName: PeerName(name), occasion: question.trustOccasion)
        if case .success = verdict { break }
      }
    }
    return verdict.mapError { $0 }
  }
}

extension TrustQuestion {
  var trustOccasion: TrustOccasion {
    switch occasion {
    case .handshake: .arrival(currentUnixSeconds())
    case .review: .review
    }
  }
}
