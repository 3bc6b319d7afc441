import LeaseholdSettings
import Logging
import PKI
import PeerTransport
import Wire

/// TLS between members, with the checks for accepted and for dialled connections.
package struct PeerTrust {
  package let tls: PeerTLS
  /// The TLS material of the port and, if it is separate, of the certificate for dialled connections.
  package let materials: [TLSMaterial]

  /// Throws a one-line `PKIError` or `WireError`.
  package init(
    _ settings: NodeSettings.PeerTLS, _ choices: NodeSettings.TLSChoices, members: MemberFiles?, logger: Logger
  ) throws {
    let trust = TLSMaterial.Trust(
      authorities: settings.trustedCAFile, revocations: settings.revocationListFile, check: settings.revocationCheck)
    // Dialled members are judged by the trust that belongs to the certificate shown to them. When its files change, the
    // dialled connections are judged again.
    var live: LiveTrust?
    let port = try TLSMaterial(
      certificate: settings.certificateFile, key: settings.keyFile, selfSigned: settings.selfSigned, purpose: .peer,
      trust: trust, choices: choices, members: members, logger: logger
    ) { trust in
      live = trust
      guard let trust else { return .ignored }
      return .required { question in Self.judgeDialler(question, trust.current, settings) }
    }
    let dialling = try settings.dialling.map { files in
      try TLSMaterial(
        certificate: files.certificateFile, key: files.keyFile, selfSigned: nil, purpose: .peer, trust: trust,
        choices: choices, members: members, logger: logger
      ) { trust in
        live = trust
        return .ignored
      }
    }
    // The member starts all the same: the others may have other settings.
    for refusal in try members?.refusals() ?? [] {
      logger.error("\(refusal); replace that file, which needs no restart")
    }
    materials = [port] + (dialling.map { [$0] } ?? [])
    tls = PeerTLS(settings: port.settings, diallingSettings: dialling?.settings) { [live] question in
      // Without authorities there is only auto-tls, which accepts any certificate, as in etcd.
      guard let live else { return .success(PeerIdentity(commonName: nil)) }
      return Self.judgeServer(question, live.current)
    }
  }

  static func judgeServer(_ question: TrustQuestion, _ store: TrustStore) -> Result<PeerIdentity, any Error> {
    store.verify(
      chainDER: question.chain, purpose: .server, hostName: question.host.map { PeerName($0) },
      occasion: question.trustOccasion
    ).map { PeerIdentity(commonName: $0.commonName) }.mapError { $0 }
  }

  static func judgeDialler(
    _ question: TrustQuestion, _ store: TrustStore, _ settings: NodeSettings.PeerTLS
  ) -> Result<PeerIdentity, any Error> {
    var hosts: [String] = []
    if case .hostnames(let allowed)? = settings.allowedName { hosts = allowed }
    let verdict = ClientTLS.judge(question, store, hosts)
    let peer: VerifiedPeer
    switch verdict {
    case .failure(let error): return .failure(error)
    case .success(let found): peer = found
    }
    if let role = CertificateRole(commonName: peer.commonName) {
      return .failure(SettingsError(role.refusal(to: "act as a member")))
    }
    if case .commonNames(let allowed)? = settings.allowedName, !allowed.contains(peer.commonName ?? "") {
      let name: String = peer.commonName ?? "an unnamed peer"
      let names: String = allowed.joined(separator: " or ")
      return .failure(
        SettingsError(
          "the certificate of \(name) is valid, but a member's common name must be \(names): "
            + "issue it with that name, or add its name to --peer-cert-allowed-cn (`allowed-cn` in a config file)"))
    }
    // The address is only checked for new connections: a later change in DNS must not end an open one.
    if settings.checksAddress, question.occasion == .handshake, let address = question.address,
      !RemoteAddress.isCovered(address, by: peer, lookUp: HostLookup.addresses(of:))
    {
      let names = (peer.dnsNames + peer.ipAddresses).joined(separator: ", ")
      return .failure(
        SettingsError(
          "it comes from \(address), but its certificate is for \(names) (--peer-skip-client-san-verification lets it in)"
        ))
    }
    return .success(PeerIdentity(commonName: peer.commonName))
  }
}
