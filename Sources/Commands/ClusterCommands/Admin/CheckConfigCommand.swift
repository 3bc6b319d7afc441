import ArgumentParser
import CommandSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import SidecarCore

/// `leasehold check-config`: finds out whether a service could start with a configuration, without starting it.
package struct CheckConfigCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "check-config", abstract: "Check a config file, and name each wrong line.",
    usage: """
      leasehold check-config FILE
      leasehold check-config node FLAGS…
      leasehold check-config sidecar FLAGS…
      """,
    discussion: """
      FILE is the config file of a node or of a sidecar. With `node` or `sidecar`, give the flags that the service is \
      started with. The command also reads certificates, keys and tokens, but does not touch sockets or data. The \
      exit code is 1 if it finds an error, and 0 otherwise.
      """)

  @Argument(parsing: .captureForPassthrough) var arguments: [String] = []

  package init() {}

  package func run() throws {
    let rest = Array(arguments.dropFirst())
    switch arguments.first {
    case "node"?: try Self.check(NodeSettings.self, rest)
    case "sidecar"?: try Self.check(SidecarSettings.self, rest)
    case "-h"?, "--help"?: print(Self.helpMessage())
    case let file? where rest.isEmpty && !file.hasPrefix("-"):
      let flags = ["--config-file=\(file)"]
      // Only a sidecar's file names a cluster.
      let asSidecar = try? Configuration<SidecarSettings>.read(flags)
      if asSidecar?.values["endpoints"] != nil {
        try Self.check(SidecarSettings.self, flags)
      } else {
        try Self.check(NodeSettings.self, flags)
      }
    case _:
      throw CommandFailure(
        "give either one config file, or the word 'node' or 'sidecar' followed by flags", code: .usage)
    }
  }

  /// A cache whose settings cannot be read has a fault instead.
  private static func warningsAboutCaches(in raw: RawSettings) -> [String] {
    (raw.values["cache"] ?? []).flatMap { flag -> [String] in
      guard let (name, settings) = try? CachePolicy.settings(ofFlag: flag) else { return [] }
      return settings.flatMap { setting in
        let places = ["cache \(name) \(setting.key)", "cache \(name)", "cache"]
        let warnings = CachePolicy.warnings(about: setting.key, setting.value)
        return warnings.map { raw.places.located("cache \"\(name)\": \($0)", places) }
      }
    }
  }

  /// A node starts with such a certificate, and a reload of its config file takes other changes.
  private static func refusalsByPeers(of node: NodeSettings) -> [String] {
    guard let members = MemberFiles(of: node) else { return [] }
    do { return try members.refusals().map { "--peer-cert-file: \($0)" } } catch { return ["\(error)"] }
  }

  private static func check<Settings: ServiceSettings>(_ kind: Settings.Type, _ arguments: [String]) throws {
    var faults: [SettingsError] = []
    do throws(SettingsError) {
      let raw = try Configuration<Settings>.read(arguments)
      for warning in raw.warnings + warningsAboutCaches(in: raw) { print("!  \(warning)") }
      if let fault = raw.emptyFile { throw fault }
      faults = Configuration<Settings>.faults(in: raw)
      if faults.isEmpty, let node = try Settings(raw) as? NodeSettings {
        faults = refusalsByPeers(of: node).map { SettingsError(raw.places.located($0)) }
      }
    } catch {
      faults = [error]
    }
    for fault in faults { print("✗  \(fault)") }
    guard faults.isEmpty else { throw ExitCode.failure }
    print("✓  the settings are valid")
  }
}
