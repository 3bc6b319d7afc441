import LeaseholdSettings
import Testing

/// Access to the sidecar's API, and the message for each mistake.
@Suite struct SidecarAccessTests {
  private func settings(_ arguments: [String]) throws -> NodeSettings.Sidecar {
    let raw = try SettingsReader(SettingDefinition.node).read(
      arguments: ["--cache", "c"] + arguments, environment: [:]
    ) { _ in throw SettingsError("no such file") }
    return try #require(try NodeSettings(raw).sidecar)
  }

  private func refusal(_ arguments: [String]) -> String {
    do {
      _ = try settings(arguments)
      return "no error"
    } catch {
      return "\(error)"
    }
  }

  private let certificate = ["--sidecar-cert-file", "c", "--sidecar-key-file", "k"]

  @Test("An API that other machines reach requires TLS and authentication")
  func remoteAccess() throws {
    for host in ["0.0.0.0", "10.0.0.1", "[::]", "build-host", "127.example.com", "127.0.0.1.example.com"] {
      let api = ["--sidecar-api", "\(host):7379"]
      #expect(refusal(api).contains("needs TLS"), "\(host)")
      #expect(refusal(api + ["--sidecar-token-file", "t"]).contains("needs TLS"), "\(host)")
      #expect(refusal(api + certificate).contains("so clients must prove who they are"), "\(host)")
      _ = try settings(api + certificate + ["--sidecar-token-file", "t"])
      _ = try settings(api + certificate + ["--sidecar-trusted-ca-file", "ca"])
    }
    for host in ["127.0.0.1", "127.1.2.3", "localhost", "[::1]"] {
      _ = try settings(["--sidecar-api", "\(host):7379"])
      _ = try settings(["--sidecar-api", "\(host):7379", "--sidecar-token-file", "t"])
    }
    _ = try settings(["--sidecar-api", "unix:/s"])
  }

  @Test("Incomplete TLS settings are an error")
  func incompleteTLS() {
    let api = ["--sidecar-api", "127.0.0.1:7379"]
    #expect(refusal(api + ["--sidecar-cert-file", "c"]).contains("must be given together"))
    #expect(refusal(api + ["--sidecar-trusted-ca-file", "ca"]).contains("needs TLS"))
    #expect(refusal(api + certificate + ["--sidecar-crl-file", "l"]).contains("--sidecar-trusted-ca-file"))
    #expect(refusal(["--sidecar-api", "unix:/s"] + certificate).contains("--sidecar-socket-mode"))
    #expect(refusal(["--sidecar-api", "unix:/s", "--sidecar-token-file", "t"]).contains("--sidecar-socket-mode"))
  }

  @Test("The mode of the sockets has chmod's form")
  func socketMode() throws {
    #expect(try settings([]).access.socketMode == 0o660)
    #expect(try settings(["--sidecar-socket-mode", "0600"]).access.socketMode == 0o600)
    #expect(try settings(["--sidecar-socket-mode", "666"]).access.socketMode == 0o666)
    for wrong in ["8", "0888", "rw-", "060", "07777", "-660"] {
      #expect(refusal(["--sidecar-socket-mode", wrong]).contains("not a valid mode of a socket"), "\(wrong)")
    }
  }

  @Test("A log format applies to one cache or to all")
  func formats() throws {
    let formats = try settings([
      "--sidecar-format", "squid", "--sidecar-format", "a.b-c=haproxy", "--sidecar-format",
      "d={method} {status} x={uri}",
    ]).formats
    #expect(formats == ["": "squid", "a.b-c": "haproxy", "d": "{method} {status} x={uri}"])
    #expect(
      try settings(["--sidecar-format", "{method} {status} x={uri}"]).formats == ["": "{method} {status} x={uri}"])
    #expect(refusal(["--sidecar-format", "c="]).contains("CACHE=FORMAT"))
    #expect(refusal(["--sidecar-format", "squid", "--sidecar-format", "auto"]).contains("twice"))
  }

  @Test("Origins and host names for browsers are allowed by name")
  func browsers() throws {
    let api = ["--sidecar-api", "127.0.0.1:7379"]
    #expect(try settings(api).access.browsers == .init(origins: [], hosts: []))
    let some = try settings(api + ["--sidecar-cors", "https://a.example, http://b:1", "--sidecar-host-whitelist=c,d"])
    #expect(some.access.browsers == .init(origins: ["https://a.example", "http://b:1"], hosts: ["c", "d"]))
    let all = try settings(api + ["--sidecar-cors", "*", "--sidecar-host-whitelist", "*"])
    #expect(all.access.browsers == .init(origins: nil, hosts: nil))
    #expect(
      refusal(api + ["--sidecar-cors", "a.example"]).hasPrefix("--sidecar-cors: 'a.example' is not a valid origin"))
    #expect(
      refusal(api + ["--sidecar-host-whitelist", "http://a"])
        == "--sidecar-host-whitelist: 'http://a' is not a valid host name (example: tool.example)")
    for flag in ["--sidecar-cors=*", "--sidecar-host-whitelist=a"] {
      #expect(refusal(["--sidecar-api", "unix:/s", flag]).contains("--sidecar-socket-mode"))
    }
  }
}
