import Primitives

/// How a command connects to a cluster and identifies itself. The settings have etcdctl's names. Files are not opened
/// here.
package struct ClusterAccessSettings: Sendable, Equatable {
  /// URLs, or `host:port`.
  package var endpoints: [String]
  package var authoritiesFile: String?
  package var certificateFile: String?
  package var keyFile: String?
  package var skipsVerification: Bool
  package var user: User?
  package var dialTimeoutMilliseconds: Int64
  package var requestTimeoutMilliseconds: Int64

  package struct User: Sendable, Equatable {
    package var name: String
    package var password: String

    package init(name: String, password: String) {
      self.name = name
      self.password = password
    }
  }

  package init(_ raw: RawSettings) throws(SettingsError) {
    try self.init(SettingValues(raw, SettingDefinition.clusterAccess))
  }

  init(_ values: SettingValues) throws(SettingsError) {
    endpoints = values.all("endpoints").flatMap { ListText.tidied($0).split(separator: ",") }.map(String.init)
    guard !endpoints.isEmpty else {
      throw SettingsError("--endpoints is missing: the cluster's client URLs, such as https://a:2379,https://b:2379")
    }
    authoritiesFile = values.given("cacert")
    certificateFile = values.given("cert")
    keyFile = values.given("key")
    guard (certificateFile == nil) == (keyFile == nil) else {
      throw SettingsError(
        "--cert and --key must be given together: \(certificateFile == nil ? "--cert" : "--key") is missing")
    }
    let isSecure = endpoints.contains { $0.hasPrefix("https://") }
    guard isSecure || (authoritiesFile == nil && certificateFile == nil) else {
      throw SettingsError("--cacert and --cert are for https endpoints, and --endpoints names none")
    }
    skipsVerification = values.flag("insecure-skip-tls-verify")
    user = try Self.user(values)
    dialTimeoutMilliseconds = try Self.timeout("dial-timeout", values)
    requestTimeoutMilliseconds = try Self.timeout("command-timeout", values)
  }

  /// `NAME:PASSWORD`, or the name alone if `--password` is given.
  private static func user(_ values: SettingValues) throws(SettingsError) -> User? {
    guard let text = values.given("user") else {
      guard values.given("password") == nil else { throw SettingsError("--password requires --user") }
      return nil
    }
    if let password = values.given("password") { return User(name: text, password: password) }
    let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
    guard parts.count == 2, !parts[0].isEmpty, !parts[1].isEmpty else {
      throw SettingsError(
        "--user '\(parts[0])' has no password: write NAME:PASSWORD, or give --password or ETCDCTL_PASSWORD")
    }
    return User(name: String(parts[0]), password: String(parts[1]))
  }

  private static func timeout(_ name: String, _ values: SettingValues) throws(SettingsError) -> Int64 {
    let timeout = try values.milliseconds(name)
    guard (100...3_600_000).contains(timeout) else {
      throw SettingsError("--\(name) '\(values.text(name))' is not between 100ms and 1h")
    }
    return timeout
  }
}

extension SettingDefinition {
  /// The settings of every command that connects to a cluster.
  package static let clusterAccess: [SettingDefinition] =
    [
      .init(
        "endpoints", .repeated,
        "Client URLs of the cluster's members, separated by commas: https://a:2379,https://b:2379.",
        environmentPrefix: "ETCDCTL_"),
      .init(
        "cacert", .text, "CA bundle that the server certificates must chain to (PEM).",
        environmentPrefix: "ETCDCTL_"),
      .init("cert", .text, "Client certificate (PEM, chain).", environmentPrefix: "ETCDCTL_"),
      .init("key", .text, "Key of the client certificate (PEM).", environmentPrefix: "ETCDCTL_"),
      .init(
        "insecure-skip-tls-verify", .flag, "Do not verify server certificates. For testing only.",
        environmentPrefix: "ETCDCTL_"),
      .init("user", .text, "User of the cluster: NAME:PASSWORD, or NAME.", environmentPrefix: "ETCDCTL_"),
      .init("password", .text, "The user's password.", environmentPrefix: "ETCDCTL_"),
      .init(
        "dial-timeout", .duration, standard: "3s", "Timeout for establishing a connection.",
        environmentPrefix: "ETCDCTL_"),
      .init(
        "command-timeout", .duration, standard: "10s", "Timeout for a request, including its retries.",
        environmentPrefix: "ETCDCTL_"),
    ]
}
