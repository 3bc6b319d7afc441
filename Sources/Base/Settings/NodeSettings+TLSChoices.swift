extension NodeSettings {
  /// The TLS versions and cipher suites of all ports: `--tls-min-version`, `--tls-max-version`, `--cipher-suites`.
  package struct TLSChoices: Sendable, Equatable {
    package enum Version: String, Sendable, Comparable {
      case tls12 = "TLS1.2"
      case tls13 = "TLS1.3"

      package static func < (left: Version, right: Version) -> Bool { left == .tls12 && right == .tls13 }
    }

    package var minimum: Version
    /// Nil for the newest.
    package var maximum: Version?
    /// TLS 1.2 suites by their OpenSSL names, in the order given; nil for the library's choice. The suites of TLS 1.3
    /// cannot be configured.
    package var cipherSuites: [String]?

    package static let standard = TLSChoices(minimum: .tls12)
  }
}

extension NodeSettings.TLSChoices {
  /// The rules are etcd's (`embed.Config.Validate`).
  init(_ values: SettingValues) throws(SettingsError) {
    minimum = try Self.version(values, "tls-min-version") ?? .tls12
    maximum = try Self.version(values, "tls-max-version")
    if let maximum, maximum < minimum {
      throw SettingsError(
        "--tls-min-version \(minimum.rawValue) is greater than --tls-max-version \(maximum.rawValue)")
    }
    let names = values.parts("cipher-suites")
    guard !names.isEmpty else { return }
    guard minimum == .tls12 else {
      throw SettingsError(
        "--cipher-suites cannot be given when only TLS 1.3 is allowed: the suites of TLS 1.3 are not configurable")
    }
    var suites: [String] = []
    for name in names where !Self.suitesOfTLS13.contains(name) {
      guard let suite = Self.suites[name] else {
        let known = Self.suites.keys.sorted().joined(separator: ", ")
        throw SettingsError("--cipher-suites: unexpected TLS cipher suite '\(name)'; the supported suites are \(known)")
      }
      suites.append(suite)
    }
    guard !suites.isEmpty else {
      throw SettingsError(
        "--cipher-suites names none of TLS 1.2's suites; to disable TLS 1.2, use --tls-min-version TLS1.3")
    }
    cipherSuites = suites
  }

  private static func version(_ values: SettingValues, _ name: String) throws(SettingsError) -> Version? {
    guard let text = values.given(name) else { return nil }
    guard let version = Version(rawValue: text) else {
      throw SettingsError("--\(name) '\(text)' is neither TLS1.2 nor TLS1.3")
    }
    return version
  }

  private static let suitesOfTLS13: Set<String> = [
    "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256",
  ]

  /// Maps Go's names, which etcd uses, to OpenSSL's. Go's suites with RC4, 3DES, or CBC with SHA-256 are not supported.
  private static let suites: [String: String] = [
    "TLS_RSA_WITH_AES_128_CBC_SHA": "AES128-SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA": "AES256-SHA",
    "TLS_RSA_WITH_AES_128_GCM_SHA256": "AES128-GCM-SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384": "AES256-GCM-SHA384",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA": "ECDHE-ECDSA-AES128-SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA": "ECDHE-ECDSA-AES256-SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA": "ECDHE-RSA-AES128-SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA": "ECDHE-RSA-AES256-SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256": "ECDHE-ECDSA-AES128-GCM-SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": "ECDHE-ECDSA-AES256-GCM-SHA384",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256": "ECDHE-RSA-AES128-GCM-SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384": "ECDHE-RSA-AES256-GCM-SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305": "ECDHE-RSA-CHACHA20-POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-RSA-CHACHA20-POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305": "ECDHE-ECDSA-CHACHA20-POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-ECDSA-CHACHA20-POLY1305",
  ]
}
