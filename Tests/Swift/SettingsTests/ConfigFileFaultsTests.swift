import LeaseholdSettings
import Testing

/// Every fault of a config file is found, with its line.
@Suite struct ConfigFileFaultsTests {
  private func inspect(_ yaml: String, _ definitions: [SettingDefinition] = SettingDefinition.node) throws
    -> RawSettings
  {
    try SettingsReader(definitions).inspect(
      arguments: ["--config-file", "f"], environment: [:], readFile: { _ in yaml })
  }

  private func faults(_ yaml: String) throws -> [String] {
    try inspect(yaml).faults { raw throws(SettingsError) in _ = try NodeSettings(raw) }.map(\.description)
  }

  @Test("All faults are found at once, each with its line")
  func allFaults() throws {
    let yaml = """
      name: a
      data-dri: /d
      election-timeout: soon
      client-transport-security:
        cert-file: /c
        certfile: /c
      log-level: loud
      sidecar:
        apii: x
        beat: 1ms
        caches:
          bazel: {ttl: 7d}
          ccache: [ttl]
      grpc-keepalive-min-time: never
      """
    #expect(
      try faults(yaml) == [
        "f:2: unknown setting 'data-dri': did you mean 'data-dir'?",
        "f:3, key 'election-timeout': 'soon' is not a whole number of 0 or more",
        "f:6: unknown key 'client-transport-security.certfile'",
        "f:9: unknown setting 'sidecar.apii': did you mean 'sidecar-api'?",
        "f:13: sidecar.caches.ccache must hold 'name: value' lines",
        "f:14: --grpc-keepalive-min-time 'never' is not a valid duration (example: 10m)",
        "f:7: --log-level 'loud' is none of debug, info, warn, error, panic, fatal",
        "f:5: --cert-file, --key-file or --auto-tls are given, but no --listen-client-urls starts with https://",
        "f:10: --sidecar-beat '1ms' is not between 1s and 1h",
      ])
  }

  @Test("Errors that only follow from another one are left out")
  func followingErrors() throws {
    // Without the URL, the certificate would have no use.
    let yaml = """
      client-transport-security: {key-file: /k}
      listen-client-urls: https://127.0.0.1:1
      """
    #expect(try faults(yaml) == ["f:2: --listen-client-urls is https://, but --cert-file is missing"])
    // Without its value, the time-out is the default, which does not fit the heartbeat.
    #expect(try faults("heartbeat-interval: 500\nelection-timeout: 5s").count == 1)
  }

  @Test("A correct file has no faults")
  func correctFile() throws {
    #expect(try faults("name: a\nsidecar:\n  caches:\n    c:\n") == [])
    #expect(try faults("") == [])
  }

  @Test("An error of the YAML syntax names the line")
  func syntax() {
    #expect(throws: SettingsError("cannot read the config file f:2: given twice: name")) {
      _ = try inspect("pre-vote: true\nname: a\nname: b")
    }
    let message = #expect(throws: SettingsError.self) { _ = try inspect("pre-vote: true\nname: @a") }
    #expect(message?.description.hasPrefix("cannot read the config file f:2: ") == true, "\(message as Any)")
  }

  @Test("Settings without effect are named with their line")
  func withoutEffect() throws {
    let raw = try inspect("name: a\nenable-v2: true\nca-file: /c")
    #expect(raw.warnings == ["f:2: --enable-v2 has no effect: there is no v2 API"])
    #expect(raw.faults.map(\.description).first?.hasPrefix("f:3: --ca-file is not offered: ") == true)
  }

  @Test("Each setting of a policy has its line")
  func policies() throws {
    let raw = try inspect("sidecar:\n  caches:\n    c:\n      ttl: 7d\n    d:\n")
    #expect(raw.places.located("wrong", ["cache c ttl", "cache c"]) == "f:4: wrong")
    #expect(raw.places.located("wrong", ["cache d ttl", "cache d"]) == "f:5: wrong")
    #expect(raw.places.located("wrong", ["cache e"]) == "f: wrong")
  }

  @Test("Faults are sorted by their lines")
  func order() throws {
    let places = try inspect("").places
    let errors = ["f:10: b", "f:9, key 'x': a", "f:10: a", "--x: no line"].map { SettingsError($0) }
    #expect(
      places.inOrder(errors).map(\.description) == ["--x: no line", "f:9, key 'x': a", "f:10: b", "f:10: a"])
  }

  @Test("A start ends with the first fault")
  func firstFault() {
    #expect(throws: SettingsError("f:1: unknown setting 'nmae': did you mean 'name'?")) {
      _ = try SettingsReader(SettingDefinition.node).read(
        arguments: ["--config-file", "f"], environment: [:], readFile: { _ in "nmae: a\nelection-timeout: soon" })
    }
  }
}
