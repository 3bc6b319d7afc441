extension NodeSettings {
  /// A self-signed certificate that the node creates if none is given (etcd's auto-tls).
  package struct SelfSigned: Sendable, Equatable {
    /// Contains `cert.pem` and `key.pem`.
    package var directory: String
    /// The names and addresses in the certificate.
    package var hosts: [String]
    package var validYears: Int

    package init(directory: String, hosts: [String], validYears: Int) {
      self.directory = directory
      self.hosts = hosts
      self.validYears = validYears
    }
  }

  /// How revocation lists are applied.
  package enum RevocationCheck: String, Sendable {
    /// Every certificate must be covered by a current list of its issuer.
    case strict
    /// Only certificates on the list are refused, as in etcd.
    case listed
  }

  /// TLS of the client and metrics ports.
  package struct ClientTLS: Sendable, Equatable {
    package var certificateFile: String
    package var keyFile: String
    /// Clients must show a certificate that is signed by one of these authorities; nil if none is requested.
    package var trustedCAFile: String?
    /// With authentication enabled, the common name of a certificate is the user.
    package var namesAreUsers = false
    package var revocationListFile: String?
    package var revocationCheck = RevocationCheck.strict
    /// A client's certificate must contain one of these names; empty for no restriction.
    package var allowedHostnames: [String] = []
    /// Set if the two files are to be created when they do not exist.
    package var selfSigned: SelfSigned?
  }

  package struct PeerTLS: Sendable, Equatable {
    package var certificateFile: String
    package var keyFile: String
    /// The certificate for connections to other members, if it is a different one.
    package var dialling: CertificateFiles?
    /// Members must show a certificate that is signed by one of these authorities. Nil only with `selfSigned`.
    package var trustedCAFile: String?
    package var revocationListFile: String?
    package var revocationCheck = RevocationCheck.strict
    /// Only members whose certificate has one of these names are accepted; nil for no restriction.
    package var allowedName: AllowedName?
    /// Whether a member's certificate must list the address that it connects from.
    package var checksAddress = true
    /// Set if the two files are to be created when they do not exist. Connections between members are then encrypted
    /// but not authenticated.
    package var selfSigned: SelfSigned?
  }

  package struct CertificateFiles: Sendable, Equatable {
    package var certificateFile: String
    package var keyFile: String
  }

  /// A certificate must have one of the names.
  package enum AllowedName: Sendable, Equatable {
    case commonNames([String])
    case hostnames([String])
  }
}

extension NodeSettings.ClientTLS {
  /// Nil if no port uses TLS.
  /// - Parameter ports: the URLs, by the flags that name them.
  init?(
    _ values: SettingValues, dataDirectory: String, ports: KeyValuePairs<String, [ListenURL]>
  ) throws(SettingsError) {
    let urls = ports.flatMap { $0.value }
    guard let place = ports.first(where: { $0.value.contains(where: \.isSecure) })?.key else {
      if values.given("cert-file") != nil || values.given("key-file") != nil || values.flag("auto-tls") {
        throw SettingsError(
          "--cert-file, --key-file or --auto-tls are given, but no --listen-client-urls starts with https://")
      }
      return nil
    }
    guard let own = try OwnCertificate(values, "", dataDirectory, kind: "client", urls, place: place) else {
      return nil
    }
    (certificateFile, keyFile, selfSigned) = (own.certificateFile, own.keyFile, own.selfSigned)
    trustedCAFile = values.given("trusted-ca-file")
    namesAreUsers = values.flag("client-cert-auth")
    if values.flag("client-cert-auth"), trustedCAFile == nil {
      throw SettingsError("--client-cert-auth requires --trusted-ca-file")
    }
    revocationListFile = values.given("client-crl-file")
    if revocationListFile != nil, trustedCAFile == nil {
      throw SettingsError("--client-crl-file needs --trusted-ca-file")
    }
    revocationCheck = try NodeSettings.RevocationCheck(values)
    allowedHostnames = values.parts("client-cert-allowed-hostname")
    if !allowedHostnames.isEmpty, trustedCAFile == nil {
      throw SettingsError("--client-cert-allowed-hostname needs --client-cert-auth and --trusted-ca-file")
    }
  }
}

extension NodeSettings.PeerTLS {
  /// Nil if no peer port uses TLS.
  init?(_ values: SettingValues, dataDirectory: String, listening urls: [ListenURL]) throws(SettingsError) {
    guard urls.contains(where: \.isSecure) else {
      let isGiven = values.given("peer-cert-file") != nil || values.given("peer-key-file") != nil
      if isGiven || values.flag("peer-auto-tls") {
        throw SettingsError(
          "--peer-cert-file, --peer-key-file or --peer-auto-tls are given, but no --listen-peer-urls starts with https://"
        )
      }
      return nil
    }
    let place = "--listen-peer-urls"
    guard let own = try OwnCertificate(values, "peer-", dataDirectory, kind: "peer", urls, place: place) else {
      return nil
    }
    (certificateFile, keyFile, selfSigned) = (own.certificateFile, own.keyFile, own.selfSigned)
    dialling = try Self.dialling(values)
    trustedCAFile = values.given("peer-trusted-ca-file")
    revocationListFile = values.given("peer-crl-file")
    if values.flag("peer-client-cert-auth"), trustedCAFile == nil {
      throw SettingsError("--peer-client-cert-auth requires --peer-trusted-ca-file")
    }
    if revocationListFile != nil, trustedCAFile == nil {
      throw SettingsError("--peer-crl-file needs --peer-trusted-ca-file")
    }
    revocationCheck = try NodeSettings.RevocationCheck(values)
    allowedName = try Self.allowedName(values)
    if trustedCAFile == nil, selfSigned == nil {
      throw SettingsError("--peer-trusted-ca-file is missing: it says which members to trust")
    }
    if allowedName != nil, trustedCAFile == nil {
      throw SettingsError("--peer-cert-allowed-cn and --peer-cert-allowed-hostname need --peer-trusted-ca-file")
    }
    checksAddress =
      !values.flag("peer-skip-client-san-verification")
      && !values.flag("experimental-peer-skip-client-san-verification")
  }

  /// As in etcd (`TLSInfo.ClientCertFile`), both files must be given, or neither.
  private static func dialling(_ values: SettingValues) throws(SettingsError) -> NodeSettings.CertificateFiles? {
    switch (values.given("peer-client-cert-file"), values.given("peer-client-key-file")) {
    case (nil, nil): return nil
    case (let certificate?, let key?):
      return NodeSettings.CertificateFiles(certificateFile: certificate, keyFile: key)
    case (nil, _): throw SettingsError("--peer-client-key-file is given, but --peer-client-cert-file is missing")
    case (_, nil): throw SettingsError("--peer-client-cert-file is given, but --peer-client-key-file is missing")
    }
  }

  private static func allowedName(_ values: SettingValues) throws(SettingsError) -> NodeSettings.AllowedName? {
    switch (values.parts("peer-cert-allowed-cn"), values.parts("peer-cert-allowed-hostname")) {
    case ([], []): return nil
    case (let names, []): return .commonNames(names)
    case ([], let names): return .hostnames(names)
    case (_, _):
      throw SettingsError("--peer-cert-allowed-cn and --peer-cert-allowed-hostname are mutually exclusive")
    }
  }
}

extension NodeSettings.RevocationCheck {
  init(_ values: SettingValues) throws(SettingsError) {
    let text = values.choice("crl-check")
    guard let check = Self(rawValue: text) else {
      throw SettingsError("--crl-check '\(text)' is neither strict nor listed")
    }
    self = check
  }
}

/// The files of a port's own certificate, either given or created by auto-tls.
private struct OwnCertificate {
  var certificateFile: String
  var keyFile: String
  var selfSigned: NodeSettings.SelfSigned?

  /// - Parameters:
  ///   - prefix: the beginning of the flags' names.
  ///   - kind: the name of the folder, as in etcd.
  ///   - place: the flag that requests TLS.
  init?(
    _ values: SettingValues, _ prefix: String, _ dataDirectory: String, kind: String, _ urls: [ListenURL], place: String
  ) throws(SettingsError) {
    switch (values.given("\(prefix)cert-file"), values.given("\(prefix)key-file"), values.flag("\(prefix)auto-tls")) {
    case (let certificate?, let key?, _):
      // As in etcd, given files take precedence over auto-tls.
      (certificateFile, keyFile) = (certificate, key)
    case (nil, nil, true):
      guard !values.flag("\(prefix)client-cert-auth"), values.given("\(prefix)trusted-ca-file") == nil else {
        throw SettingsError(
          "--\(prefix)auto-tls does not check certificates of others: "
            + "that needs --\(prefix)cert-file and --\(prefix)key-file"
        )
      }
      let years = values.integer("self-signed-cert-validity")
      guard (1...100).contains(years) else {
        throw SettingsError("--self-signed-cert-validity \(years) is outside of 1 to 100 years")
      }
      let directory = "\(dataDirectory)/fixtures/\(kind)"
      (certificateFile, keyFile) = ("\(directory)/cert.pem", "\(directory)/key.pem")
      selfSigned = NodeSettings.SelfSigned(directory: directory, hosts: Self.hosts(urls), validYears: Int(years))
    case (nil, _, _): throw SettingsError("\(place) is https://, but --\(prefix)cert-file is missing")
    case (_, nil, _): throw SettingsError("\(place) is https://, but --\(prefix)key-file is missing")
    }
  }

  private static func hosts(_ urls: [ListenURL]) -> [String] {
    var hosts: [String] = []
    for url in urls {
      guard url.isSecure, case .tcp(let host, _) = url.address, !hosts.contains(host) else { continue }
      hosts.append(host)
    }
    return hosts
  }
}
