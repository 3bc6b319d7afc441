import LeaseholdSettings
import Testing

/// Settings whose effects clients or operators can see: browsers, the log, metrics, the log's directory, the URLs that
/// members advertise.
@Suite struct ObservedSettingsTests {
  private func settings(_ arguments: String..., file: String? = nil) throws -> NodeSettings {
    let arguments = file == nil ? arguments : ["--config-file=x"]
    let raw = try SettingsReader(SettingDefinition.node).read(arguments: arguments, environment: [:]) { _ in
      file ?? ""
    }
    return try NodeSettings(raw)
  }

  private func refusal(_ arguments: String...) -> String {
    do {
      let raw = try SettingsReader(SettingDefinition.node).read(arguments: arguments, environment: [:]) { _ in "" }
      _ = try NodeSettings(raw)
      return "no error"
    } catch {
      return "\(error)"
    }
  }

  @Test("A star allows all origins or hosts, and an empty list is like none")
  func browsers() throws {
    #expect(try settings().browsers == .init(origins: [], hosts: []))
    #expect(try settings("--cors=", "--host-whitelist=").browsers == .init(origins: [], hosts: []))
    for text in ["*", "http://a.example:1,*"] {
      #expect(try settings("--cors=\(text)").browsers.origins == nil)
      #expect(try settings("--host-whitelist=\(text.replacing("http://a.example:1", with: "a"))").browsers.hosts == nil)
    }
    #expect(
      try settings("--cors=http://a.example:8080, https://b.example").browsers.origins
        == ["http://a.example:8080", "https://b.example"])
    #expect(try settings("--host-whitelist=a.example,::1").browsers.hosts == ["a.example", "::1"])
    #expect(try settings(file: "cors: http://a:1\nhost-whitelist: [a, b]").browsers.hosts == ["a", "b"])
    for wrong in ["a.example", "http://", "http://a/b", "http://a:x", "ftp://a"] {
      #expect(
        refusal("--cors=\(wrong)")
          == "--cors: '\(wrong)' is not a valid origin (example: https://tool.example)")
    }
    #expect(
      refusal("--host-whitelist=http://a")
        == "--host-whitelist: 'http://a' is not a valid host name (example: tool.example)")
  }

  @Test("Log lines go to the given outputs")
  func logOutputs() throws {
    #expect(try settings().logging == .init(outputs: [.standardError], format: .console))
    #expect(try settings("--log-outputs=").logging.outputs == [.standardError])
    #expect(try settings("--log-outputs=default").logging.outputs == [.standardError])
    #expect(
      try settings("--log-outputs=stdout,/var/log/x,stderr,stdout", "--log-format=json").logging
        == .init(outputs: [.standardOutput, .file("/var/log/x"), .standardError], format: .json))
    #expect(
      try settings(file: "log-outputs: [stderr, /x]\nlogger: zap").logging.outputs == [.standardError, .file("/x")])
    #expect(refusal("--log-outputs=default,stderr") == "--log-outputs: 'default' cannot be combined with others")
    #expect(
      refusal("--log-outputs=systemd/journal")
        == "--log-outputs: 'systemd/journal' is not offered: systemd takes what is written to stderr")
    #expect(refusal("--log-format=xml") == "--log-format 'xml' is neither console nor json")
    #expect(refusal("--logger=capnslog") == "--logger 'capnslog' is not zap, and there is no other")
  }

  @Test("Settings for log rotation are refused")
  func logRotation() throws {
    #expect(
      refusal("--enable-log-rotation")
        == "--enable-log-rotation is not offered: log files are appended to: logrotate's copytruncate rotates them")
    // etcd has it by default, and it changes nothing while rotation is off.
    _ = try settings("--enable-log-rotation=false", "--log-rotation-config-json={}")
  }

  @Test("Histograms of calls require --metrics extensive")
  func metrics() throws {
    #expect(try !settings().hasExtensiveMetrics)
    #expect(try settings("--metrics=extensive").hasExtensiveMetrics)
    #expect(refusal("--metrics=all") == "--metrics 'all' is neither basic nor extensive")
  }

  @Test("The log's directory can be set")
  func walDirectory() throws {
    #expect(try settings().walDirectory == nil)
    #expect(try settings("--wal-dir=").walDirectory == nil)
    #expect(try settings("--wal-dir=/fast/wal").walDirectory == "/fast/wal")
  }

  @Test("Connections to members can use a separate certificate")
  func dialCertificate() throws {
    let peers = [
      "--listen-peer-urls=https://127.0.0.1:1", "--initial-advertise-peer-urls=https://127.0.0.1:1",
      "--peer-cert-file=c", "--peer-key-file=k", "--peer-trusted-ca-file=a",
    ]
    func dialling(_ more: String...) throws -> NodeSettings.CertificateFiles? {
      let raw = try SettingsReader(SettingDefinition.node).read(arguments: peers + more, environment: [:]) { _ in "" }
      return try NodeSettings(raw).cluster.peerTLS?.dialling
    }
    #expect(try dialling() == nil)
    let found = try dialling("--peer-client-cert-file=dc", "--peer-client-key-file=dk")
    #expect(found?.certificateFile == "dc" && found?.keyFile == "dk")
    #expect(throws: SettingsError("--peer-client-cert-file is given, but --peer-client-key-file is missing")) {
      try dialling("--peer-client-cert-file=dc")
    }
    #expect(throws: SettingsError("--peer-client-key-file is given, but --peer-client-cert-file is missing")) {
      try dialling("--peer-client-key-file=dk")
    }
  }
}
