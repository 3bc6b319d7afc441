import AdapterCore
import Testing

/// Variables and files as AWS' own tools read them.
@Suite struct AccessTests {
  private static let credentialsFile =
    "\u{feff}# keys\r\n[default]\r\nAWS_ACCESS_KEY_ID = AK1\r\naws_secret_access_key=s/+1= # old\r\n\r\n"
    + "[ci]\r\naws_access_key_id = \"AK2\"\r\naws_secret_access_key = s2\r\naws_session_token = t2\r\n"
  private static let configFile = """
    [default]
    region = eu-central-1
    [profile ci]
    region = auto
    services = local
    s3 =
      addressing_style = virtual
      max_concurrent_requests = 20
    ca_bundle = /etc/ca.pem
    [profile sso]
    sso_session = work
    [services local]
    s3 =
        endpoint_url = https://store.example:9000
    """

  private func access(_ environment: [String: String], endpoint: String? = nil) throws(BucketFault) -> BucketAccess {
    try BucketAccess(
      environment: environment, credentials: SharedProfiles(parsing: Array(Self.credentialsFile.utf8), path: "cred"),
      config: SharedProfiles(parsing: Array(Self.configFile.utf8), path: "conf"), endpoint: endpoint)
  }

  @Test("The default profile gives keys, region and Amazon's server")
  func defaultProfile() throws {
    let found = try access([:])
    #expect(found.keys == .saved(BucketCredentials(accessKeyID: "AK1", secretAccessKey: "s/+1=")))
    #expect(found.region == "eu-central-1" && found.endpoint == "https://s3.eu-central-1.amazonaws.com")
    #expect(found.style == .auto && found.authorityFile == nil)
  }

  @Test("A named profile gives its token, endpoint, style and authorities")
  func namedProfile() throws {
    let found = try access(["AWS_PROFILE": "ci"])
    #expect(found.keys == .saved(BucketCredentials(accessKeyID: "AK2", secretAccessKey: "s2", sessionToken: "t2")))
    #expect(found.endpoint == "https://store.example:9000" && found.region == "auto")
    #expect(found.style == .virtual && found.authorityFile == "/etc/ca.pem")
  }

  @Test("Two variables must not name different profiles")
  func twoProfiles() throws {
    #expect(try access(["AWS_PROFILE": "ci", "AWS_DEFAULT_PROFILE": "ci"]).region == "auto")
    #expect(throws: BucketFault.self) { try access(["AWS_PROFILE": "ci", "AWS_DEFAULT_PROFILE": "default"]) }
  }

  @Test(
    "Each partition has its domain",
    arguments: [
      ("eusc-de-east-1", "amazonaws.eu"), ("cn-north-1", "amazonaws.com.cn"), ("us-iso-east-1", "c2s.ic.gov"),
    ])
  func partitions(region: String, domain: String) throws {
    let endpoint = try access(["AWS_REGION": region]).endpoint
    #expect(endpoint == "https://s3.\(region).\(domain)")
    #expect(try BucketAddress(bucket: "b", endpoint: endpoint).authority == "b.s3.\(region).\(domain)")
  }

  @Test("Variables come before files, and the flag before both")
  func precedence() throws {
    var environment = [
      "AWS_ACCESS_KEY_ID": "AK3", "AWS_SECRET_ACCESS_KEY": "s3", "AWS_SESSION_TOKEN": "", "AWS_DEFAULT_REGION": "a",
      "AWS_REGION": "b", "AWS_ENDPOINT_URL": "http://all",
    ]
    var found = try access(environment)
    #expect(found.keys == .saved(BucketCredentials(accessKeyID: "AK3", secretAccessKey: "s3")))
    #expect(found.region == "b" && found.endpoint == "http://all")
    environment["AWS_ENDPOINT_URL_S3"] = "http://s3"
    found = try access(environment)
    #expect(found.endpoint == "http://s3")
    #expect(try access(environment, endpoint: "http://flag").endpoint == "http://flag")
  }

  @Test("The region of Amazon's endpoint is its own")
  func regions() throws {
    let environment = ["AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"]
    for (endpoint, region) in [
      ("https://s3.us-west-2.amazonaws.com", "us-west-2"), ("https://s3.amazonaws.com", "us-east-1"),
      ("http://127.0.0.1:9000", "us-east-1"),
    ] {
      let found = try BucketAccess(
        environment: environment, credentials: SharedProfiles(), config: SharedProfiles(), endpoint: endpoint)
      #expect(found.region == region)
    }
  }

  @Test("Profiles are chosen and read as AWS' tools do")
  func profiles() throws {
    #expect(try access(["AWS_DEFAULT_PROFILE": "ci"]).keys == access(["AWS_PROFILE": "ci"]).keys)
    let keys = "[default]\naws_access_key_id: a\naws_secret_access_key : b=:\n"
    func read(_ text: String) throws(BucketFault) -> BucketAccess {
      try BucketAccess(
        environment: [:], credentials: SharedProfiles(parsing: Array(text.utf8), path: "f"), config: SharedProfiles(),
        endpoint: "https://bucket.vpce-1a2b.s3.eu-west-1.vpce.amazonaws.com")
    }
    #expect(try read(keys).keys == .saved(BucketCredentials(accessKeyID: "a", secretAccessKey: "b=:")))
    #expect(try read(keys).region == "eu-west-1")
    let error = #expect(throws: BucketFault.self) { try read(keys + "role_arn = arn:aws:iam::1:role/x") }
    #expect(error?.description.contains("gets its credentials by role_arn") == true)
  }

  @Test("Missing keys are explained")
  func missing() {
    func reason(_ environment: [String: String]) -> String {
      do throws(BucketFault) { return "\(try access(environment))" } catch { return error.description }
    }
    #expect(reason(["AWS_PROFILE": "sso"]).contains("gets its credentials by sso_session"))
    #expect(reason(["AWS_PROFILE": "none"]).contains("there is no profile 'none' in cred or conf"))
    do throws(BucketFault) {
      _ = try BucketAccess(environment: [:], credentials: SharedProfiles(), config: SharedProfiles())
      Issue.record("there are no keys")
    } catch {
      #expect(error.description.contains("set AWS_ACCESS_KEY_ID"))
    }
  }

  @Test("A file that is not one of AWS' is refused with its line")
  func wrongFiles() {
    for (text, reason) in [
      ("Access key ID,Secret access key\nA,b", "f, line 1: neither [profile] nor name = value"),
      ("aws_access_key_id = a", "f, line 1: 'aws_access_key_id' comes before the first [profile]"),
      ("\n[default", "f, line 2: a [ without ]"),
    ] {
      do throws(BucketFault) {
        _ = try SharedProfiles(parsing: Array(text.utf8), path: "f")
        Issue.record("\(text)")
      } catch {
        #expect(error.description == reason)
      }
    }
  }
}
