/// How to reach a store, from the variables and files that AWS' own tools read. The order is theirs: variables first,
/// then the credentials file, the config file, and the agent of a container.
package struct BucketAccess: Hashable, Sendable {
  package var keys: KeySource
  package var region: String
  package var endpoint: String
  package var style: BucketAddress.Style
  /// A file with the authorities that the server's certificate must chain to; nil for the system's.
  package var authorityFile: String?
  /// The endpoint follows from the region.
  private let isRegional: Bool

  private static let defaultRegion = "us-east-1"
  /// Ways to get credentials that only AWS' own tools know.
  private static let foreignSources = ["sso_session", "sso_start_url", "role_arn", "login_session"]

  /// - Parameter endpoint: the user's choice, before all others.
  package init(
    environment: [String: String], credentials: SharedProfiles, config: SharedProfiles, endpoint: String? = nil
  ) throws(BucketFault) {
    func variable(_ name: String) -> String? { environment[name].flatMap { $0.isEmpty ? nil : $0 } }
    let profile = try Self.profile(variable, in: [credentials, config])
    func setting(_ name: String) -> String? { credentials.value(profile, name) ?? config.value(profile, name) }

    let services = config.value(profile, "services")
    func address(of service: String) -> String? {
      variable("AWS_ENDPOINT_URL_\(service.uppercased())") ?? variable("AWS_ENDPOINT_URL")
        ?? services.flatMap { config.service($0, "\(service).endpoint_url") } ?? setting("endpoint_url")
    }
    let endpoint = endpoint ?? address(of: "s3")
    let region =
      variable("AWS_REGION") ?? variable("AWS_DEFAULT_REGION") ?? setting("region")
      ?? endpoint.flatMap(Self.region(ofEndpoint:)) ?? Self.defaultRegion
    (self.region, self.endpoint, isRegional) = (region, endpoint ?? Self.amazon("s3", in: region), endpoint == nil)

    if let key = variable("AWS_ACCESS_KEY_ID"), let secret = variable("AWS_SECRET_ACCESS_KEY") {
      keys = .saved(
        BucketCredentials(accessKeyID: key, secretAccessKey: secret, sessionToken: variable("AWS_SESSION_TOKEN")))
    } else if let file = variable("AWS_WEB_IDENTITY_TOKEN_FILE") ?? setting("web_identity_token_file"),
      setting("source_profile") == nil
    {
      guard let role = variable("AWS_ROLE_ARN") ?? setting("role_arn") else {
        throw .settings("the token in \(file) needs a role: set AWS_ROLE_ARN, or role_arn in the profile '\(profile)'")
      }
      keys = .webIdentity(
        WebIdentity(
          role: role, tokenFile: file,
          session: variable("AWS_ROLE_SESSION_NAME") ?? setting("role_session_name") ?? "leasehold",
          endpoint: address(of: "sts") ?? Self.amazon("sts", in: region)))
    } else if setting("role_arn") == nil,
      let found = Self.keys(credentials, profile) ?? setting("credential_process").map(KeySource.process)
        ?? Self.keys(config, profile)
    {
      // With a role, the keys are only those that may assume it.
      keys = found
    } else {
      let foreignSource = Self.foreignSources.first { setting($0) != nil }
      guard foreignSource == nil, let agent = try ContainerAgent(variable) else {
        throw .settings(Self.missing(profile, foreignSource))
      }
      keys = .container(agent)
    }
    let style = setting("s3.addressing_style")
    guard let chosen = BucketAddress.Style(rawValue: style ?? "auto") else {
      throw .settings("\(config.path): addressing_style '\(style ?? "")' is none of auto, path and virtual")
    }
    self.style = chosen
    authorityFile = variable("AWS_CA_BUNDLE") ?? setting("ca_bundle")
  }

  private static func profile(_ variable: (String) -> String?, in files: [SharedProfiles]) throws(BucketFault) -> String
  {
    let given = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"].compactMap { name in variable(name).map { (name, $0) } }
    guard let (chooser, profile) = given.first else { return "default" }
    if let (other, value) = given.last, value != profile {
      throw .settings(
        """
        \(chooser) is '\(profile)' and \(other) is '\(value)', and AWS' own tools disagree on which takes \
        precedence: unset one
        """)
    }
    if files.contains(where: { $0.has(profile) }) { return profile }
    let paths = files.map(\.path).filter { !$0.isEmpty }.joined(separator: " or ")
    throw .settings("\(chooser): there is no profile '\(profile)' in \(paths.isEmpty ? "~/.aws/credentials" : paths)")
  }

  /// The access after the store has said that the bucket is in another region; nil if that changes nothing.
  package func moved(to region: String) -> BucketAccess? {
    let isName =
      !region.isEmpty && region.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
    guard isName, region != self.region else { return nil }
    var moved = self
    moved.region = region
    if isRegional { moved.endpoint = Self.amazon("s3", in: region) }
    return moved
  }

  private static func amazon(_ service: String, in region: String) -> String {
    "https://\(service).\(region).\(AmazonDomains.domain(of: region))"
  }

  private static func keys(_ profiles: SharedProfiles, _ profile: String) -> KeySource? {
    guard let key = profiles.value(profile, "aws_access_key_id"),
      let secret = profiles.value(profile, "aws_secret_access_key")
    else { return nil }
    return .saved(
      BucketCredentials(
        accessKeyID: key, secretAccessKey: secret, sessionToken: profiles.value(profile, "aws_session_token")))
  }

  private static func missing(_ profile: String, _ source: String?) -> String {
    guard let source else {
      return "no credentials for the bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or save them or a "
        + "credential_process for the profile '\(profile)' in ~/.aws/credentials. An instance role needs a "
        + "credential_process too: see docs/buckets.md"
    }
    return
      "the profile '\(profile)' gets its credentials by \(source), which is not supported here: use another profile "
      + "with credential_process = aws configure export-credentials --profile \(profile)"
  }

  /// `eu-west-1` of `https://s3.eu-west-1.amazonaws.com`.
  private static func region(ofEndpoint endpoint: String) -> String? {
    let labels = endpoint.split { "/:".contains($0) }.dropFirst().first.flatMap(AmazonDomains.labels) ?? []
    // PrivateLink has `vpce` before the domain.
    let own = labels.filter { $0 != "vpce" }
    guard own.count >= 2, own.last != "s3" else { return nil }
    return own.last.map(String.init)
  }
}

/// A bucket and the prefix of the cache's objects, as `--s3` names them.
package struct BucketPlace: Hashable, Sendable, CustomStringConvertible {
  package let bucket: String
  /// That of a cache is empty, or has a slash at its end.
  package let prefix: String

  /// Takes `BUCKET`, `BUCKET/PREFIX` and `s3://BUCKET/PREFIX`.
  package init(_ text: String, flag: String = "--s3", isFolder: Bool = true) throws(BucketFault) {
    let place = text.lowercased().hasPrefix("s3://") ? text.dropFirst(5) : text[...]
    bucket = String(place.prefix { $0 != "/" })
    guard !bucket.isEmpty, !bucket.contains(where: { $0.isWhitespace || $0 == ":" }) else {
      throw .settings("\(flag) '\(text)' is not a bucket with an optional prefix (examples: builds, builds/ccache)")
    }
    let rest = place.dropFirst(bucket.count).drop { $0 == "/" }
    prefix = rest.isEmpty || rest.hasSuffix("/") || !isFolder ? String(rest) : "\(rest)/"
  }

  package var description: String { "s3://\(bucket)/\(prefix)" }
}
