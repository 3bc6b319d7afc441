import LeaseholdSettings
import Testing

/// `leasehold sidecar`: the flags for the cluster have etcdctl's names, all others the node's.
@Suite struct SidecarSettingsTests {
  private func read(
    _ arguments: [String], environment: [String: String] = [:], file: String? = nil
  ) throws -> SidecarSettings {
    try SidecarSettings(
      SettingsReader(SettingDefinition.sidecarCommand).read(
        arguments: arguments, environment: environment, readFile: { _ in file ?? "" }))
  }

  private let cache = ["--cache", "c:ttl=7d"]

  @Test("The sidecar's flags for etcd are those of etcdctl")
  func flags() throws {
    let settings = try read(
      cache + [
        "--endpoints", "https://a:2379, https://b:2379", "--cacert", "ca", "--cert=crt", "--key=key",
        "--user=me:se:cret",
        "--sidecar-api", "unix:/api", "--dial-timeout=1s",
      ])
    #expect(settings.cluster.endpoints == ["https://a:2379", "https://b:2379"])
    #expect(
      settings.cluster.authoritiesFile == "ca" && settings.cluster.certificateFile == "crt"
        && settings.cluster.keyFile == "key")
    #expect(settings.cluster.user == .init(name: "me", password: "se:cret"))
    #expect(settings.cluster.dialTimeoutMilliseconds == 1_000 && settings.cluster.requestTimeoutMilliseconds == 10_000)
    #expect(settings.sidecar.caches == ["c:ttl=7d"] && settings.sidecar.api == .unix(path: "/api"))
    #expect(settings.sidecar.eventsPath == "sidecar/events.sock" && settings.sidecar.prefix == "/leasehold/")
  }

  @Test("The sidecar reads etcdctl's variables")
  func environment() throws {
    let settings = try read(
      [],
      environment: [
        "ETCDCTL_ENDPOINTS": "http://a:1,http://b:2", "ETCDCTL_USER": "me", "ETCDCTL_PASSWORD": "secret",
        "LEASEHOLD_CACHE": "c:ttl=1d", "LEASEHOLD_SIDECAR_PREFIX": "/x/",
      ])
    #expect(settings.cluster.endpoints == ["http://a:1", "http://b:2"])
    #expect(settings.cluster.user == .init(name: "me", password: "secret"))
    #expect(settings.sidecar.prefix == "/x/")
  }

  @Test("The sidecar's config file has the same settings")
  func configFile() throws {
    let settings = try read(
      ["--config-file", "f"],
      file: """
        name: s1
        endpoints: [https://a:1, https://b:2]
        cacert: ca
        sidecar:
          api: 127.0.0.1:7379
          caches:
            bazel: {ttl: 7d, window: 1h}
        """)
    #expect(settings.name == "s1" && settings.cluster.endpoints == ["https://a:1", "https://b:2"])
    #expect(settings.sidecar.caches == ["bazel:ttl=7d,window=1h"])
    #expect(settings.sidecar.api == .tcp(host: "127.0.0.1", port: 7379))
  }

  @Test(
    "Errors name the wrong setting",
    arguments: [
      (["--cache", "c"], "--endpoints is missing"),
      (["--cache", "c", "--endpoints", "https://a:1", "--key", "k"], "--cert is missing"),
      (["--cache", "c", "--endpoints", "a:1", "--cacert", "k"], "https endpoints"),
      (["--cache", "c", "--endpoints", "a:1", "--user", "u"], "has no password"),
      (["--cache", "c", "--endpoints", "a:1", "--user", ":p"], "has no password"),
      (["--cache", "c", "--endpoints", "a:1", "--password", "p"], "requires --user"),
      (["--cache", "c", "--endpoints", "a:1", "--dial-timeout", "0s"], "--dial-timeout"),
      (["--cache", "c", "--endpoints", "a:1", "--listen-client-urls", "x"], "unknown setting"),
    ]) func errors(arguments: [String], what: String) throws
  {
    let error = try #require(throws: SettingsError.self) { _ = try read(arguments) }
    #expect(error.description.contains(what), "\(error)")
  }
}
