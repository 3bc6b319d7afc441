/// Access control for the sidecar's API and sockets.
extension NodeSettings.Sidecar {
  package struct Access: Sendable, Equatable {
    package var certificateFile: String?
    package var keyFile: String?
    /// If set, clients are asked for certificates, which must be signed by these authorities.
    package var trustedCAFile: String?
    package var revocationListFile: String?
    package var revocationCheck: NodeSettings.RevocationCheck
    /// A client's certificate must have one of these names; empty for no restriction.
    package var allowedHostnames: [String]
    package var tokenFile: String?
    /// Origins and host names that browsers may use for the API on TCP, in addition to this machine's own.
    package var browsers: NodeSettings.Browsers
    /// The mode of the Unix sockets.
    package var socketMode: UInt16

    init(_ values: SettingValues, api: API?) throws(SettingsError) {
      certificateFile = values.given("sidecar-cert-file")
      keyFile = values.given("sidecar-key-file")
      trustedCAFile = values.given("sidecar-trusted-ca-file")
      revocationListFile = values.given("sidecar-crl-file")
      revocationCheck = try NodeSettings.RevocationCheck(values)
      allowedHostnames = values.parts("sidecar-allowed-hostname")
      tokenFile = values.given("sidecar-token-file")
      browsers = try NodeSettings.Browsers(values, prefix: "sidecar-")
      socketMode = try Self.mode(values.text("sidecar-socket-mode"))
      guard (certificateFile == nil) == (keyFile == nil) else {
        throw SettingsError("--sidecar-cert-file and --sidecar-key-file must be given together")
      }
      if certificateFile == nil, trustedCAFile != nil {
        throw SettingsError("--sidecar-trusted-ca-file needs TLS: give --sidecar-cert-file and --sidecar-key-file")
      }
      if trustedCAFile == nil, revocationListFile != nil {
        throw SettingsError("--sidecar-crl-file needs --sidecar-trusted-ca-file")
      }
      if trustedCAFile == nil, !allowedHostnames.isEmpty {
        throw SettingsError("--sidecar-allowed-hostname needs --sidecar-trusted-ca-file")
      }
      switch api {
      case .tcp(let host, _)?: try check(host)
      case .unix?, nil:
        if let name = given.first {
          throw SettingsError(
            "--\(name) is for --sidecar-api host:port; a Unix socket is guarded by --sidecar-socket-mode")
        }
      }
    }

    private var given: [String] {
      [
        ("sidecar-cert-file", certificateFile != nil), ("sidecar-token-file", tokenFile != nil),
        ("sidecar-cors", browsers.origins != []), ("sidecar-host-whitelist", browsers.hosts != []),
      ].filter(\.1).map(\.0)
    }

    /// An API that other machines can reach must use TLS and authenticate its clients.
    private func check(_ host: String) throws(SettingsError) {
      if Self.isLoopback(host) { return }
      let ways = "or listen on 127.0.0.1 or unix:/path"
      guard certificateFile != nil else {
        throw SettingsError(
          "--sidecar-api \(host): other machines reach it, so it needs TLS (--sidecar-cert-file, --sidecar-key-file) and "
            + "--sidecar-trusted-ca-file or --sidecar-token-file; \(ways)")
      }
      guard trustedCAFile != nil || tokenFile != nil else {
        throw SettingsError(
          "--sidecar-api \(host): other machines reach it, so clients must prove who they are: "
            + "--sidecar-trusted-ca-file (client certificates) or --sidecar-token-file (bearer tokens); \(ways)")
      }
    }

    static func isLoopback(_ host: String) -> Bool {
      if host == "localhost" || host == "::1" { return true }
      let parts = host.split(separator: ".", omittingEmptySubsequences: false)
      return parts.count == 4 && parts[0] == "127" && parts.allSatisfy { UInt8($0) != nil }
    }

    /// Three or four octal digits, as for chmod.
    private static func mode(_ text: String) throws(SettingsError) -> UInt16 {
      guard (3...4).contains(text.utf8.count), let mode = UInt16(text, radix: 8), mode <= 0o777, mode & 0o600 == 0o600
      else { throw SettingsError("--sidecar-socket-mode '\(text)' is not a valid mode of a socket (example: 0660)") }
      return mode
    }
  }

  /// The log formats by cache. The entry with an empty name applies to all other caches.
  static func formats(_ values: SettingValues) throws(SettingsError) -> [String: String] {
    var formats: [String: String] = [:]
    for text in values.all("sidecar-format") {
      let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      // A custom pattern contains braces, quotes or spaces before any `=`, so it cannot be mistaken for `CACHE=FORMAT`.
      let namesCache = parts.count == 2 && parts[0].allSatisfy { $0.isLetter || $0.isNumber || "._-".contains($0) }
      let (cache, format) = namesCache ? (String(parts[0]), String(parts[1])) : ("", text)
      guard !format.isEmpty else { throw SettingsError("--sidecar-format '\(text)' is not of the form CACHE=FORMAT") }
      guard formats.updateValue(format, forKey: cache) == nil else {
        throw SettingsError("--sidecar-format is given twice for \(cache.isEmpty ? "all caches" : cache)")
      }
    }
    return formats
  }
}
