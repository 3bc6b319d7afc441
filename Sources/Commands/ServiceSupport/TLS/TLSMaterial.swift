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

    /// The former authorities with the present lists. Nil if there are none, or they cannot be read.
    fileprivate func renewingLists(of former: TrustStore) -> TrustStore? {
      revocationsPath.flatMap { try? former.withLists(at: $0, rule: rule) }
    }
  }

  package let settings: TLSSettings
  /// The certificate with its key, and the authorities with their lists.
  package let followed: [FollowedFiles]

  /// The number of checks for which a certificate may lack its key.
  private static let patientLooks = 60

  /// Checks the files before anything listens. Throws a one-line `PKIError` or `WireError`.
  /// - Parameters:
  ///   - members: a file that is also one of these is reloaded only with the whole set, whichever port it serves.
  ///   - clients: returns the rule for client certificates. Its argument is the current trust, or nil without `trust`.
  package init(
    certificate: String, key: String, selfSigned: NodeSettings.SelfSigned?, purpose: CertificatePurpose, trust: Trust?,
    choices: NodeSettings.TLSChoices, members: MemberFiles? = nil, logger: Logger,
    clients: (LiveTrust?) -> ClientCertificates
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
    let own: FollowedFiles = Self.following(certificate, key: key, for: settings, members, logger)
    guard let trust, let live else {
      followed = [own]
      return
    }
    followed = [own, Self.following(trust, live, for: settings, members, logger)]
  }

  private static func following(
    _ certificate: String, key: String, for settings: TLSSettings, _ members: MemberFiles?, _ logger: Logger
  ) -> FollowedFiles {
    let set: MemberFiles? = members?.including(certificate)
    let paths: [String] = joined([certificate, key], set)
    return FollowedFiles(paths, patientLooks: patientLooks) { () throws(PKIError) in
      try CertificatesInUse.load(certificatePath: certificate, keyPath: key) { pair in
        try set?.check()
        try settings.replace(certificateChain: .bytes(pair.chainPEM), privateKey: .bytes(pair.key.pem))
        Self.warn(pair, certificate, logger)
      }
    }
  }

  private static func following(
    _ trust: Trust, _ live: LiveTrust, for settings: TLSSettings, _ members: MemberFiles?, _ logger: Logger
  ) -> FollowedFiles {
    let set: MemberFiles? = members?.including(trust.authoritiesPath)
    let paths: [String] = joined([trust.authoritiesPath] + (trust.revocationsPath.map { [$0] } ?? []), set)
    let take: @Sendable (TrustStore) -> Void = { store in
      live.replace(store)
      Self.warn(store, logger)
      settings.judgeAgain(logger: logger)
    }
    return FollowedFiles(paths, patientLooks: patientLooks) { () throws(PKIError) in
      do throws(PKIError) {
        try set?.check()
        take(try trust.load())
      } catch {
        // No other file may hold up a revocation.
        if let store = trust.renewingLists(of: live.current) { take(store) }
        throw error
      }
    }
  }

  private static func joined(_ paths: [String], _ set: MemberFiles?) -> [String] {
    paths + (set?.paths.filter { !paths.contains($0) } ?? [])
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
