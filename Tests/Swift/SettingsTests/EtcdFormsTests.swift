import LeaseholdSettings
import Testing

/// The forms of settings that etcd's users are accustomed to.
@Suite struct EtcdFormsTests {
  private func read(_ arguments: [String], _ environment: [String: String] = [:], file: String = "") throws
    -> RawSettings
  {
    try SettingsReader(SettingDefinition.node).read(arguments: arguments, environment: environment) { _ in file }
  }

  private func settings(_ arguments: String..., environment: [String: String] = [:]) throws -> NodeSettings {
    try NodeSettings(try read(arguments, environment))
  }

  private func settings(yaml: String) throws -> NodeSettings {
    try NodeSettings(try read(["--config-file", "f"], file: yaml))
  }

  private func refusal(_ body: () throws -> Void) -> String {
    do {
      try body()
      return "no error"
    } catch {
      return "\(error)"
    }
  }

  // MARK: Lists

  @Test(
    "Lists of URLs may have blanks, repetitions and empty items",
    arguments: [
      "http://a:1,http://b:2", "http://a:1, http://b:2", " http://a:1 ,,\thttp://b:2,\r",
      ",HTTP://a:1,http://b:2,http://a:1",
    ])
  func urlLists(text: String) throws {
    let expected = ["http://a:1", "http://b:2"]
    #expect(try settings("--listen-client-urls", text).listenClientURLs.map(\.description) == expected)
    #expect(try settings("--listen-metrics-urls", text).listenMetricsURLs.map(\.description) == expected)
    #expect(
      try settings(environment: ["ETCD_ADVERTISE_CLIENT_URLS": text]).advertiseClientURLs.map(\.description) == expected
    )
    let yaml = "listen-client-urls: \"\(text.replacing("\t", with: "\\t").replacing("\r", with: "\\r"))\""
    #expect(try settings(yaml: yaml).listenClientURLs.map(\.description) == expected)
  }

  @Test("Other lists are split in the same way")
  func otherLists() throws {
    let found = try settings(
      "--initial-cluster", ", default = http://a:1, b=http://b:1 ,\r", "--cors", " http://x.example, ", "--log-outputs",
      "stderr, stdout,", "--host-whitelist=h, i", "--cipher-suites", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 ,")
    #expect(found.cluster.initial.text == "b=http://b:1,default=http://a:1")
    #expect(found.browsers.origins == ["http://x.example"])
    #expect(found.browsers.hosts == ["h", "i"])
    #expect(found.logging.outputs == [.standardError, .standardOutput])
    #expect(found.tls.cipherSuites == ["ECDHE-RSA-AES128-GCM-SHA256"])
  }

  @Test("A repeated flag counts once")
  func repeatedFlags() throws {
    let found = try settings("--listen-client-urls=http://a:1", "--listen-client-urls=http://b:1")
    #expect(found.listenClientURLs.map(\.description) == ["http://b:1"])
  }

  // MARK: Scalars of YAML

  @Test(
    "Numbers have Go's forms",
    arguments: [
      ("8589934592", 8_589_934_592), ("8.589934592e+09", 8_589_934_592), ("8_589_934_592", 8_589_934_592),
      ("\"8589934592\"", 8_589_934_592), ("0x200000000", 8_589_934_592), ("1e+06", 1_000_000), ("-1", -1), ("", 0),
      ("~", 0), ("null", 0), ("9223372036854775807", Int64.max),
    ])
  func numbers(text: String, expected: Int64) throws {
    #expect(try settings(yaml: "quota-backend-bytes: \(text)").quotaBackendBytes == expected)
  }

  @Test("Text that is not a whole number is refused")
  func badNumbers() {
    for text in ["1.5", "1e+30", "nan", "8 GiB", "0x", "1e-3"] {
      #expect(
        refusal { _ = try settings(yaml: "quota-backend-bytes: \(text)") }
          == "f:1, key 'quota-backend-bytes': '\(text)' is not a whole number")
    }
    #expect(
      refusal { _ = try settings("--quota-backend-bytes=8e9") }
        == "--quota-backend-bytes: '8e9' is not a whole number")
  }

  @Test("Booleans have Go's forms")
  func booleans() throws {
    for text in ["no", "off", "False", "n", "'false'", "0"] {
      #expect(try !settings(yaml: "pre-vote: \(text)").preVote, "\(text)")
    }
    for text in ["yes", "On", "TRUE", "y", "\"true\"", "", "~"] {
      #expect(try settings(yaml: "pre-vote: \(text)").preVote, "\(text)")
    }
    #expect(refusal { _ = try settings("--pre-vote=yes") } == "--pre-vote: 'yes' is neither true nor false")
  }

  @Test("Durations have Go's forms")
  func durations() throws {
    for text in ["10000000000", "1e+10", "10s", "'10s'", "\"10000000000\""] {
      #expect(
        try settings(yaml: "grpc-keepalive-timeout: \(text)").connections.keepaliveTimeoutMilliseconds == 10_000,
        "\(text)")
    }
    // Less than a millisecond must not become 0, which would disable the pings.
    #expect(try settings(yaml: "grpc-keepalive-timeout: 5").connections.keepaliveTimeoutMilliseconds == 1)
  }

  @Test("A key of the config file without a value is ignored")
  func emptyKeys() throws {
    let found = try settings(
      yaml: "name:\nlisten-peer-urls:\ninitial-cluster-token: ~\nlog-level:\npeer-transport-security:\ndiscovery:\n")
    #expect(found.name == "default")
    #expect(found.cluster.initial.token == "etcd-cluster")
    #expect(found.logLevel == .info)
    // A quoted text counts as a value.
    #expect(refusal { _ = try settings(yaml: "name: ''") } == "f:1: --name must not be empty")
    // An empty prefix counts as a value.
    let sidecar = try settings(yaml: "sidecar: {prefix: , caches: {c: }}").sidecar
    #expect(sidecar?.prefix == "")
  }

  @Test("Log levels may be in any case")
  func logLevels() throws {
    #expect(try settings("--log-level=INFO").logLevel == .info)
    #expect(try settings("--log-level=").logLevel == .info)
    #expect(try settings(environment: ["ETCD_LOG_LEVEL": "Warn"]).logLevel == .warn)
    #expect(try settings("--debug").logLevel == .debug)
    #expect(try settings("--debug", "--log-level=error").logLevel == .error)
    #expect(try settings(yaml: "debug: false\nlog-output: stdout").logging.outputs == [.standardOutput])
  }

  // MARK: A cluster to be found

  @Test("A member with discovery settings does not form a cluster by itself")
  func discovery() throws {
    for flag in [
      "--discovery=https://d/x", "--discovery-srv=example.com", "--discovery-endpoints=http://d:1", "--proxy=on",
    ] {
      let found = try settings(flag)
      #expect(
        refusal { try found.checkFirstStart() }.contains("this member would form a cluster by itself"), "\(flag)")
      try settings(flag, "--initial-cluster=default=http://localhost:2380").checkFirstStart()
    }
    for flag in [
      "--discovery=", "--discovery-srv-name=x", "--discovery-fallback=proxy", "--proxy=off", "--name=default",
    ] {
      try settings(flag).checkFirstStart()
    }
    let yaml = "discovery-config: {token: t, client: {endpoints: [http://d:1, http://e:1], secure: {cert: c}}}"
    #expect(refusal { try settings(yaml: yaml).checkFirstStart() }.hasPrefix("--discovery-endpoints is not offered"))
  }

  // MARK: Messages

  @Test("Control characters are escaped in messages")
  func controlCharacters() {
    #expect(
      refusal { _ = try settings("--listen-client-urls", "x\r\u{1b}[2J") }
        == #"--listen-client-urls: 'x\r\u{1B}[2J' is not a usable URL: it must start with http:// or https://"#)
  }
}
