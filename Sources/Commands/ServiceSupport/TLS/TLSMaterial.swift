import LeaseholdSettings
import Logging
import PKI
import Wire

/// The TLS settings of one port. They are loaded from files and reloaded when these change. New connections then use
/// the new certificate, and open ones are judged again if the trusted certificates have changed.
package struct TLSMaterial {
  /// The trusted authorities, with their revocation lists.
  package struct Trust {
    var authoritiesPath: String
    var revocationsPath: String?
    var rule: RevocationRule

    package init?(authorities: String?, revocations: String?, check: NodeSettings.RevocationCheck) {
      guard let authorities else { return nil }
      authoritiesPath = authorities
      revocationsPath = revocations
      rule = check == .strict ? .strict : .listed
    }

    fileprivate func load() throws(PKIError) -> TrustStore {
      try TrustStore.load(caPath: authoritiesPath, crlPath: revocationsPath, rule: rule)
    }
  }

  package let settings: TLSSettings
  /// The certificate with its key, and the authorities with their lists.
  package let followed: [FollowedFiles]

  /// The number of checks for which a certificate may lack its key.
  private static let patientLooks = 60

  /// Checks the files before anything listens. Throws a one-line `PKIError` or `WireError`.
  /// - Parameter clients: returns the rule for client certificates. Its argument is the current trust, or nil without
  ///   `trust`.
  package init(
    certificate: String, key: String, selfSigned: NodeSettings.SelfSigned?, purpose: CertificatePurpose, trust: Trust?,
    choices: NodeSettings.TLSChoices, logger: Logger, clients: (LiveTrust?) -> ClientCertificates
  ) throws {
    if let selfSigned {
      try SelfSignedPair.prepare(
        directory: selfSigned.directory, hosts: selfSigned.hosts, purpose: purpose, validYears: selfSigned.validYears)
      logger.warning(
        "the certificate is self-signed: traffic is encrypted, but identities are not checked",
        metadata: ["certificate": "\(certificate)"])
    }
    let live = try trust.map { LiveTrust(try $0.load()) }
    if let live { Self.warn(live.current, logger) }
    let settings = try CertificatesInUse.load(certificatePath: certificate, keyPath: key) { pair in
      Self.warn(pair, certificate, logger)
      return try TLSSettings(
        certificateChain: .bytes(pair.chainPEM), privateKey: .bytes(pair.key.pem), clientCertificates: clients(live),
        minimumVersion: choices.minimum.forWire, maximumVersion: choices.maximum?.forWire,
        cipherSuites: choices.cipherSuites?.joined(separator: ":"))
    }
    self.settings = settings
    let own = FollowedFiles([certificate, key], patientLooks: Self.patientLooks) { () throws(PKIError) in
      try CertificatesInUse.load(certificatePath: certificate, keyPath: key) { pair in
        try settings.replace(certificateChain: .bytes(pair.chainPEM), privateKey: .bytes(pair.key.pem))
        Self.warn(pair, certificate, logger)
      }
    }
    guard let trust, let live else {
      followed = [own]
      return
    }
    let paths = [trust.authoritiesPath] + (trust.revocationsPath.map { [$0] } ?? [])
    let others = FollowedFiles(paths, patientLooks: Self.patientLooks) { () throws(PKIError) in
      let store = try trust.load()
      live.replace(store)
      Self.warn(store, logger)
      settings.judgeAgain(logger: logger)
    }
    followed = [own, others]
  }

  private static func warn(_ pair: CertifiedKey, _ path: String, _ logger: Logger) {
    guard pair.certificate.notAfter < currentUnixSeconds() else { return }
    logger.warning("the certificate has expired: others will refuse it", metadata: ["certificate": "\(path)"])
  }

  private static func warn(_ store: TrustStore, _ logger: Logger) {
    guard let end = store.strictListsEnd, end < currentUnixSeconds() else { return }
    logger.warning(
      "a revocation list has expired: its issuer's certificates are refused (--crl-check listed accepts expired lists)")
  }
}

extension NodeSettings.TLSChoices.Version {
  fileprivate var forWire: TLSProtocolVersion { self == .tls13 ? .tls13 : .tls12 }
}
