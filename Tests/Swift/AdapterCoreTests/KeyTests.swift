import AdapterCore
import Primitives
import Testing

/// Keys that expire, proxies and redirects.
@Suite struct KeyTests {
  private func access(_ config: String, _ environment: [String: String] = [:]) throws -> BucketAccess {
    try BucketAccess(
      environment: environment, credentials: SharedProfiles(),
      config: SharedProfiles(parsing: Array("[default]\n\(config)".utf8), path: "config"))
  }

  @Test("A command is taken as it is written, and comes before the keys in the config file")
  func process() throws {
    let command = "\"/opt/my tools/keys\" --team \"a #1\""
    let config = "credential_process = \(command)\r\naws_access_key_id = a\naws_secret_access_key = b\n"
    #expect(try access(config).keys == .process(command))
  }

  @Test("Indented lines continue a value")
  func continued() throws {
    let config = "note = one\n  two\ncredential_process = keys\r\n\t--team=a\nregion = eu-west-1\n"
    #expect(try access(config).keys == .process("keys --team=a") && access(config).region == "eu-west-1")
  }

  @Test("A web identity comes from variables or from the profile, and uses the region's STS")
  func identity() throws {
    let variables = ["AWS_WEB_IDENTITY_TOKEN_FILE": "/token", "AWS_ROLE_ARN": "arn:r/x", "AWS_REGION": "eu-west-1"]
    let profile = "role_arn = arn:r/x\nweb_identity_token_file = /token\nregion = eu-west-1\n"
    let keys = try access("credential_process = other\n", variables).keys
    #expect(try access(profile).keys == keys)
    guard case .webIdentity(let identity) = keys else { return #expect(Bool(false), "\(keys)") }
    #expect(identity.endpoint == "https://sts.eu-west-1.amazonaws.com")
    #expect(
      Bytes(identity.form(token: Array("a+b\r\n".utf8))).string.hasSuffix(
        "RoleArn=arn%3Ar%2Fx&RoleSessionName=leasehold&WebIdentityToken=a%2Bb"))
    #expect(throws: BucketFault.self) { try access("web_identity_token_file = /token\n") }
  }

  private func agent(_ environment: [String: String]) throws -> ContainerAgent? {
    guard case .container(let agent) = try access("", environment).keys else { return nil }
    return agent
  }

  @Test("The agent of a container comes last, and plain text goes only to its own addresses")
  func container() throws {
    let full = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
    let ofTask = ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/credentials/1", full: "http://localhost/"]
    #expect(try agent(ofTask).map { $0.address.server + $0.target } == "http://169.254.170.2/v2/credentials/1")
    #expect(try access("credential_process = keys\n", ofTask).keys == .process("keys"))
    #expect(throws: BucketFault.self) { try access("role_arn = arn:r/x\n", ofTask) }
    for server in ["http://169.254.170.23", "http://[fd00:ec2::23]", "http://127.0.0.2:80", "https://keys.test"] {
      #expect(try agent([full: "\(server)/v1/credentials"])?.target == "/v1/credentials")
    }
    for url in ["http://keys.test/", "http://127.0.0.1.test/", "http://localhost/a b", "/credentials"] {
      #expect(throws: BucketFault.self) { try agent([full: url]) }
    }
    #expect(throws: BucketFault.self) { try ContainerAgent.authorization(Array("a\r\nb: c".utf8)) }
  }

  private static func output(_ expiration: String) -> [UInt8] {
    Array(#"{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "hidden", "Expiration": "\#(expiration)"}"#.utf8)
  }

  @Test(
    "The end of keys may have any offset",
    arguments: [
      "1970-01-02T00:00:00Z", "1970-01-02T01:30:00+01:30", "1970-01-01T19:00:00.000-05:00", "1970-01-02T01:30:00+0130",
      "1970-01-02T01:00:00+01", "1970-01-02 00:00:00+00:00", "1970-01-02T00:00:00UTC", "1970-01-02 00:00:00 UTC",
    ])
  func expiration(text: String) throws {
    #expect(try BucketCredentials(processOutput: Self.output(text)).expiresAtMilliseconds == 86_400_000)
  }

  @Test("A message about damaged output never has the secret")
  func damaged() {
    var random = SeededGenerator(seed: 43)
    for _ in 0..<5_000 {
      var text = Self.output("2030-01-02T01:30:00+01:30")
      text[Int.random(in: text.indices, using: &random)] = UInt8.random(in: 0...255, using: &random)
      do throws(BucketFault) { _ = try BucketCredentials(processOutput: text) } catch {
        #expect(!error.description.contains("hidden"))
      }
    }
  }

  @Test("Keys are renewed before their end, and serve while the renewal fails")
  func renewal() throws {
    var (renewal, keys) = (KeyRenewal(), BucketCredentials(accessKeyID: "a", secretAccessKey: "b"))
    #expect(renewal.isDue(at: 0))
    keys.expiresAtMilliseconds = 3_600_000
    renewal.take(.success(keys), at: 0)
    #expect(!renewal.isDue(at: 2_699_999) && renewal.isDue(at: 2_700_000))
    renewal.take(.failure(.answer("down")), at: 2_700_000)
    #expect(!renewal.isDue(at: 2_700_500) && renewal.isDue(at: 2_730_000))
    #expect(renewal.current(at: 3_599_999) == .success(keys))
    #expect(renewal.current(at: 3_600_000) == .failure(.answer("down")))
    keys.expiresAtMilliseconds = nil
    renewal.take(.success(keys), at: 4_000_000)
    #expect(!renewal.isDue(at: 9_000_000))
    renewal.noteRefusal()
    #expect(!renewal.isDue(at: 4_000_500) && renewal.isDue(at: 4_001_000))
  }

  @Test("The proxy follows from the scheme and the exceptions")
  func proxies() throws {
    func proxy(_ url: String, _ environment: [String: String]) throws -> String? {
      try ProxySettings(for: BucketAddress(url: url), environment: environment).map {
        "\($0.host) \($0.port) \($0.authorization ?? "-")"
      }
    }
    var environment = ["HTTPS_PROXY": "upper:1", "https_proxy": "http://a:b%40@lower:2/", "HTTP_PROXY": "plain:3"]
    #expect(try proxy("https://s3.corp.example", environment) == "lower 2 Basic YTpiQA==")
    #expect(try proxy("http://s3.corp.example", environment) == "plain 3 -")
    #expect(try proxy("http://127.0.0.1:9000", environment) == nil)
    for (exceptions, isDirect) in [
      ("*", true), ("a, .Corp.example", true), ("corp.example", true), ("s3.corp.example:443", true),
      ("orp.example", false),
      ("s3.corp.example:80", false),
    ] {
      environment["NO_PROXY"] = exceptions
      #expect(try (proxy("https://s3.corp.example", environment) == nil) == isDirect, "\(exceptions)")
    }
    let error = #expect(throws: BucketFault.self) { try proxy("http://s", ["http_proxy": "socks5://u:hidden@p:1"]) }
    #expect(error?.description.contains("hidden") == false)
  }

  @Test("A redirect may change server and region, but neither the object nor TLS")
  func redirects() throws {
    let home = try BucketAddress(bucket: "b", endpoint: "https://one.example")
    let other = home.redirected(to: "https://b.two.example/a%20b?x=1", key: "a b")
    #expect(other?.server == "https://b.two.example" && other?.path(of: "a b") == "/a%20b")
    #expect(home.redirected(to: "https://two.example/b/other", key: "a") == nil)
    #expect(home.redirected(to: "http://two.example/b/a", key: "a") == nil)
    let keys = "aws_access_key_id = a\naws_secret_access_key = b\n"
    #expect(try access(keys).moved(to: "eu-west-1")?.endpoint == "https://s3.eu-west-1.amazonaws.com")
    #expect(try access(keys + "endpoint_url = http://own\n").moved(to: "x")?.endpoint == "http://own")
    #expect(try access(keys).moved(to: "us-east-1") == nil && access(keys).moved(to: "x.example/") == nil)
  }
}
