import Primitives

/// The settings of `leasehold sidecar`. Those for the connection to the cluster have etcdctl's names; the others are
/// the `--sidecar-…` flags of a node. Files are not opened here.
package struct SidecarSettings: Sendable {
  package var name: String
  package var dataDirectory: String
  package var cluster: ClusterAccessSettings
  package var logLevel: NodeSettings.LogLevel
  package var logging: NodeSettings.Logging
  /// TLS choices for the API's port.
  package var tls: NodeSettings.TLSChoices
  /// Without caches, the sidecar can only attach to a Leasehold cluster.
  package var sidecar: NodeSettings.Sidecar
  package var isTemporary: Bool

  package static let defaultName = "sidecar"

  /// An error names the line of the config file.
  package init(_ raw: RawSettings) throws(SettingsError) {
    let values = SettingValues(raw, SettingDefinition.sidecarCommand)
    do throws(SettingsError) { try self.init(values) } catch { throw raw.places.located(error) }
  }

  private init(_ values: SettingValues) throws(SettingsError) {
    name = values.text("name")
    guard !name.isEmpty else { throw SettingsError("--name must not be empty") }
    dataDirectory = values.text("data-dir")
    cluster = try ClusterAccessSettings(values)
    logLevel = try NodeSettings.LogLevel(values)
    logging = try NodeSettings.Logging(values)
    tls = try NodeSettings.TLSChoices(values)
    isTemporary = values.flag("temporary")
    sidecar = try NodeSettings.Sidecar(values, dataDirectory: dataDirectory)
  }
}

extension SettingDefinition {
  /// Every setting of `leasehold sidecar`.
  package static let sidecarCommand: [SettingDefinition] = sidecarGroups.flatMap(\.settings)

  /// The same settings under headings, for the manual.
  package static let sidecarGroups: [(title: String, settings: [SettingDefinition])] = [
    ("Process", sidecarProcess), ("Access to the cluster", clusterAccess), ("Logging", logging),
    ("TLS on every port", tlsChoices), ("Sidecar", sidecar),
  ]

  private static let sidecarProcess: [SettingDefinition] = [
    .init(
      "name", .text, standard: SidecarSettings.defaultName,
      "Name of this sidecar on the event stream. By default, an attached sidecar is named after its host."),
    .init(
      "temporary", .flag,
      """
      Do not pause expiry while this attached sidecar is disconnected. Use this on a machine that is not always \
      running.
      """
    ),
    .init(
      "data-dir", .text, standard: "sidecar",
      "Folder that holds the event socket and records how far each followed access log has been read."),
    .init("config-file", .text, "YAML config file. When set, flags and environment variables are ignored."),
  ]
}
