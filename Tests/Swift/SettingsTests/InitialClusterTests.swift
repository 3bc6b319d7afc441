import LeaseholdSettings
import Primitives
import Testing

/// The initial members, as configured by the operator.
@Suite struct InitialClusterTests {
  private func settings(_ arguments: String...) throws -> NodeSettings {
    let raw = try SettingsReader(SettingDefinition.node).read(arguments: arguments, environment: [:]) { _ in "" }
    return try NodeSettings(raw)
  }

  private func message(of body: () throws -> Void) -> String {
    do {
      try body()
      return "no error"
    } catch {
      return "\(error)"
    }
  }

  private func parse(_ text: String) throws -> InitialCluster { try InitialCluster.parse(text, token: "t") }

  @Test("The initial cluster may list names and URLs in any order")
  func parsing() throws {
    let cluster = try parse("b=http://b:2380,a=https://a2:1,a=http://a1:2380/")
    #expect(
      cluster.members == [
        .init(name: "a", peerURLs: ["http://a1:2380", "https://a2:1"]),
        .init(name: "b", peerURLs: ["http://b:2380"]),
      ])
    #expect(cluster.text == "a=http://a1:2380,a=https://a2:1,b=http://b:2380")
  }

  @Test("Mistakes in the initial cluster are reported in etcd's words")
  func mistakes() throws {
    #expect(message { _ = try parse("a") } == "--initial-cluster 'a' is not of the form name=URL")
    #expect(message { _ = try parse("") } == "--initial-cluster '' is not of the form name=URL")
    #expect(message { _ = try parse("=http://a:1") } == "--initial-cluster '=http://a:1' is not of the form name=URL")
    #expect(message { _ = try parse("a=") } == "--initial-cluster: empty URL given for \"a\"")
    #expect(
      message { _ = try parse("a=http://x:1,b=http://x:1") }
        == "--initial-cluster: initial cluster a=http://x:1,b=http://x:1 has duplicate url")
    #expect(
      message { _ = try parse("a=ftp://x:1") }
        == "--initial-cluster: 'ftp://x:1' is not a usable URL: it must start with http:// or https://")
    #expect(
      message { _ = try parse("a=http://x:1/p") }
        == "--initial-cluster: 'http://x:1/p' is not a usable URL: it must not contain a path")
    #expect(
      message { _ = try parse("a=http://x") }
        == "--initial-cluster: 'http://x' is not a usable URL: it must name host:port")
    let cluster = try parse("a=http://a:1,b=http://b:1,b=http://b:2")
    #expect(
      message { try cluster.check(name: "c", advertisedPeerURLs: []) }
        == "couldn't find local name \"c\" in the initial cluster configuration \(cluster.text)")
    #expect(
      message { try cluster.check(name: "b", advertisedPeerURLs: ["http://b:2"]) }
        == "--initial-cluster has b=http://b:1 but missing from --initial-advertise-peer-urls=http://b:2")
    #expect(
      message { try cluster.check(name: "a", advertisedPeerURLs: ["http://a:1", "http://a:9"]) }
        == "--initial-advertise-peer-urls has a=http://a:9 but missing from --initial-cluster=a=http://a:1")
    #expect(message { try cluster.check(name: "b", advertisedPeerURLs: ["http://b:2", "http://b:1"]) } == "no error")
  }

  @Test("A member's URLs are equal if they have the same scheme, port and address")
  func resolvedURLs() throws {
    let hosts = ["a.svc": ["10.0.0.9", "10.0.0.1"], "localhost": ["10.0.0.1"], "unknown": []]
    func isEqual(_ listed: String, _ advertised: String) throws -> Bool {
      let cluster = try parse("a=\(listed)")
      return message { try cluster.check(name: "a", advertisedPeerURLs: [advertised]) { hosts[$0] ?? [$0] } }
        == "no error"
    }
    #expect(try isEqual("http://a.svc:1", "http://10.0.0.1:1"))
    #expect(try isEqual("http://10.0.0.1:1", "http://a.svc:1"))
    #expect(try isEqual("http://unknown:1", "http://unknown:1"))
    for other in ["http://10.0.0.2:1", "http://10.0.0.1:2", "https://10.0.0.1:1", "http://localhost:1"] {
      #expect(try !isEqual("http://a.svc:1", other), "\(other)")
    }
  }

  // MARK: Settings

  @Test("Without settings, a member forms a cluster of one")
  func defaults() throws {
    let alone = try settings("--name", "n", "--initial-advertise-peer-urls", "http://h:2380").cluster
    #expect(alone.initial.members == [.init(name: "n", peerURLs: ["http://h:2380"])])
    #expect(alone.state == .new && alone.strictReconfigurationCheck && !alone.isForcedNew && alone.peerTLS == nil)
    #expect(alone.keptEntries == 100_000)
    #expect(alone.listenPeerURLs.isEmpty)
  }

  @Test("All settings of a cluster are read")
  func allSettings() throws {
    let cluster = try settings(
      "--name", "a", "--initial-cluster", "a=https://a:1,b=https://b:1", "--initial-cluster-token", "tok",
      "--initial-cluster-state=existing", "--initial-advertise-peer-urls", "https://a:1", "--listen-peer-urls",
      "https://0.0.0.0:1", "--peer-cert-file", "c", "--peer-key-file", "k", "--peer-trusted-ca-file", "t",
      "--peer-client-cert-auth", "--peer-crl-file", "r", "--peer-cert-allowed-cn", "member",
      "--strict-reconfig-check=false", "--force-new-cluster", "--snapshot-count", "500"
    ).cluster
    #expect(cluster.initial.token == "tok" && cluster.initial.members.map(\.name) == ["a", "b"])
    #expect(cluster.state == .existing && !cluster.strictReconfigurationCheck && cluster.isForcedNew)
    #expect(cluster.keptEntries == 500)
    let tls = try #require(cluster.peerTLS)
    #expect(tls.certificateFile == "c" && tls.keyFile == "k" && tls.trustedCAFile == "t")
    #expect(tls.revocationListFile == "r" && tls.allowedName == .commonNames(["member"]))
  }

  @Test("Settings that contradict each other are refused")
  func conflicts() {
    let secure = ["--listen-peer-urls", "https://h:1"]
    let files = ["--peer-cert-file", "c", "--peer-key-file", "k"]
    let mistakes: [([String], String)] = [
      (["--initial-cluster-state", "old"], "--initial-cluster-state 'old' is neither new nor existing"),
      (["--listen-peer-urls", ""], "--listen-peer-urls must name at least one URL"),
      (secure, "--listen-peer-urls is https://, but --peer-cert-file is missing"),
      (secure + files.prefix(2), "--listen-peer-urls is https://, but --peer-key-file is missing"),
      (
        files,
        "--peer-cert-file, --peer-key-file or --peer-auto-tls are given, but no --listen-peer-urls starts with https://"
      ),
      (
        secure + files + ["--peer-client-cert-auth"],
        "--peer-client-cert-auth requires --peer-trusted-ca-file"
      ),
      (secure + files + ["--peer-crl-file", "r"], "--peer-crl-file needs --peer-trusted-ca-file"),
      (
        secure + files + ["--peer-cert-allowed-cn", "x"],
        "--peer-trusted-ca-file is missing: it says which members to trust"
      ),
      (
        secure + files + ["--peer-cert-allowed-cn", "x", "--peer-cert-allowed-hostname", "y"],
        "--peer-cert-allowed-cn and --peer-cert-allowed-hostname are mutually exclusive"
      ),
    ]
    for (arguments, expected) in mistakes {
      let found = message {
        _ = try NodeSettings(
          try SettingsReader(SettingDefinition.node).read(arguments: arguments, environment: [:]) { _ in "" })
      }
      #expect(found == expected, "\(arguments)")
    }
  }

  @Test("The config file has a section for peers")
  func configFile() throws {
    let yaml = """
      name: a
      listen-peer-urls: https://h:1
      initial-cluster: a=https://h:1
      initial-advertise-peer-urls: https://h:1
      peer-transport-security:
        cert-file: c
        key-file: k
        client-cert-auth: true
        trusted-ca-file: t
        allowed-hostname: h
      """
    let raw = try SettingsReader(SettingDefinition.node).read(
      arguments: ["--config-file", "f"], environment: [:], readFile: { _ in yaml })
    let tls = try #require(try NodeSettings(raw).cluster.peerTLS)
    #expect(tls.certificateFile == "c" && tls.allowedName == .hostnames(["h"]))
    let wrong = message {
      _ = try SettingsReader(SettingDefinition.node).read(
        arguments: ["--config-file", "f"], environment: [:], readFile: { _ in "peer-transport-security: {key: k}" })
    }
    #expect(wrong == "f:1: unknown key 'peer-transport-security.key'")
  }

  @Test("etcd's other flags are accepted, with the reason why they have no effect")
  func ignoredFlags() throws {
    let flags = [
      "--discovery=https://d", "--initial-cluster=default=http://localhost:2380", "--proxy=off",
      "--backend-batch-limit=5", "--experimental-max-learners=3",
      "--experimental-initial-corrupt-check", "--initial-election-tick-advance=false", "--max-wals=3",
    ]
    let raw = try SettingsReader(SettingDefinition.node).read(arguments: flags, environment: [:]) { _ in "" }
    #expect(raw.warnings.count == flags.count - 1)
    _ = try NodeSettings(raw)
  }
}
