import CacheSidecar
import FoundationEssentials
import HostSupport
import LeaseholdSettings
import LogStorage
import PKI
import Primitives

/// The settings of `leasehold node` or `leasehold sidecar`.
package protocol ServiceSettings: Sendable {
  static var definitions: [SettingDefinition] { get }
  /// etcd's own variables do not apply to every command.
  static func concerns(variable: String) -> Bool
  /// What the container image adds to flags and variables, by the names of the flags.
  static var imageDefaults: [String: String] { get }

  init(_ raw: RawSettings) throws(SettingsError)
  var dataDirectory: String { get }
  var logLevel: NodeSettings.LogLevel { get }
  var logging: NodeSettings.Logging { get }
  /// The sidecar's settings.
  var hosted: NodeSettings.Sidecar? { get }
  /// Throws an error if the caches need another setting.
  func check(_ plan: SidecarPlan) throws(SettingsError)
  /// What the files show that the settings name: certificates, keys, tokens and the data directory. One line each.
  var faultsOfFiles: [String] { get }
}

/// What a service is configured to do: its flags, variables and config file, read at the start, at each reload, and by
/// `leasehold check-config`. Reading them opens neither data nor sockets.
package struct Configuration<Settings: ServiceSettings>: Sendable {
  let raw: RawSettings
  package let settings: Settings
  /// Nil without caches.
  package let plan: SidecarPlan?

  /// Throws a one-line error that names the line of the config file.
  package init(_ raw: RawSettings, caches: [CacheSetup]? = nil) throws(SettingsError) {
    self.raw = raw
    settings = try Settings(raw)
    do throws(SidecarPlan.Fault) {
      plan = try settings.hosted.map { sidecar throws(SidecarPlan.Fault) in try SidecarPlan(sidecar, caches: caches) }
      try plan?.checkRoots(dataDirectory: settings.dataDirectory)
    } catch {
      throw SettingsError(raw.places.located(error.description, error.places))
    }
    guard let plan else { return }
    do throws(SettingsError) { try settings.check(plan) } catch { throw raw.places.located(error) }
  }

  /// Reads all settings, and notes faults of the config file in the result. Throws errors of flags and variables.
  package static func read(_ arguments: [String]) throws(SettingsError) -> RawSettings {
    var environment = ProcessInfo.processInfo.environment
    environment["HOSTNAME"] = environment["HOSTNAME"] ?? machineName()
    return try SettingsReader(Settings.definitions, reads: Settings.concerns).inspect(
      arguments: arguments, environment: environment,
      readFile: { try WholeFile.text($0, maxBytes: Limits.maxConfigFileBytes) })
  }

  /// Everything that is wrong, in one line each. Those of the config file are in the order of its lines.
  package static func faults(in raw: RawSettings) -> [SettingsError] {
    var rest = raw
    var faults: [SettingsError] = []
    rest.values["cache"] = raw.values["cache"]?.map { flag in
      let found = SidecarPlan.faults(ofPolicy: flag)
      faults += found.map { SettingsError(raw.places.located($0.description, $0.places)) }
      // The name alone, which other settings may mention, is a policy too.
      return found.isEmpty ? flag : String(flag.prefix { $0 != ":" })
    }
    faults += rest.faults { raw throws(SettingsError) in _ = try Configuration(raw) }
    guard faults.isEmpty, let settings = try? Settings(raw) else { return raw.places.inOrder(faults) }
    return raw.places.inOrder(settings.faultsOfFiles.map { SettingsError(raw.places.located($0)) })
  }
}

extension NodeSettings: ServiceSettings {
  package static var definitions: [SettingDefinition] { SettingDefinition.node }
  package static func concerns(variable: String) -> Bool { true }
  package static var imageDefaults: [String: String] { ContainerImage.nodeDefaults }
  package var hosted: Sidecar? { sidecar }
  package func check(_ plan: SidecarPlan) {}

  package var faultsOfFiles: [String] {
    var check = FileCheck()
    if let tls = clientTLS, tls.selfSigned == nil {
      check.pair(tls.certificateFile, tls.keyFile, "cert-file", "key-file")
      check.authorities(tls.trustedCAFile, "trusted-ca-file")
      check.revocations(tls.revocationListFile, "client-crl-file")
    }
    if let tls = cluster.peerTLS, tls.selfSigned == nil {
      check.pair(tls.certificateFile, tls.keyFile, "peer-cert-file", "peer-key-file")
      if let files = tls.dialling {
        check.pair(files.certificateFile, files.keyFile, "peer-client-cert-file", "peer-client-key-file")
      }
      check.authorities(tls.trustedCAFile, "peer-trusted-ca-file")
      check.revocations(tls.revocationListFile, "peer-crl-file")
    }
    if !DataDirectory.isEstablished(at: dataDirectory) {
      check.note { try checkFirstStart(addresses: HostAddresses.of) }
    }
    check.file("auth-token") { _ = try Credentials.load(self) }
    if let sidecar { check.access(sidecar.access) }
    return check.faults
  }
}

extension SidecarSettings: ServiceSettings {
  package static var definitions: [SettingDefinition] { SettingDefinition.sidecarCommand }
  package static func concerns(variable: String) -> Bool { !variable.hasPrefix("ETCD_") }
  package static var imageDefaults: [String: String] { ContainerImage.sidecarDefaults }
  package var hosted: NodeSettings.Sidecar? { sidecar }

  package func check(_ plan: SidecarPlan) throws(SettingsError) {
    guard let cache = plan.policies.first(where: { $0.scope == .node }), name == SidecarSettings.defaultName else {
      return
    }
    throw SettingsError(
      "--cache '\(cache.name)' has scope=node: give each sidecar a --name, which distinguishes its consumers' cursors"
    )
  }

  package var faultsOfFiles: [String] {
    var check = FileCheck()
    check.authorities(cluster.authoritiesFile, "cacert")
    if let certificate = cluster.certificateFile, let key = cluster.keyFile {
      check.pair(certificate, key, "cert", "key")
    }
    check.access(sidecar.access)
    return check.faults
  }
}
