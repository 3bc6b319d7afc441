import FoundationEssentials
import Glibc
import LeaseholdSettings
import Primitives
import SystemCalls

/// What a service does differently in the image of Config/Containerfile: it has defaults that fit the image's volumes, follows
/// its config file, and tells the image's health check where to ask.
package enum ContainerImage {
  private static let dataFolder = "/var/lib/leasehold"
  private static let usualFile = "/etc/leasehold/leasehold.yaml"
  /// `usualFile` as the image was built with it.
  private static let originalFile = "/usr/share/leasehold/image.yaml"
  /// Each container has a /dev/shm of its own, also one with a read-only root.
  private static let addressFile = "/dev/shm/leasehold-api"

  private static let sockets = [
    "sidecar-api": "unix:\(LocalSidecar.socket)", "sidecar-events": LocalSidecar.eventSocket,
  ]
  private static let clientURLs = [
    "listen-client-urls": "unix://\(LocalSidecar.etcdSocket)",
    "advertise-client-urls": "unix://\(LocalSidecar.etcdSocket)",
  ]
  /// The name and the folder are those of `usualFile`, so a volume can go from that file to variables.
  private static let member = ["name": "n0", "data-dir": dataFolder, "auto-compaction-retention": "1h"]
  static let nodeDefaults = member.merging(sockets) { $1 }.merging(clientURLs) { $1 }
  static let sidecarDefaults = sockets.merging(["data-dir": "\(dataFolder)/sidecar"]) { $1 }

  package static var isPresent: Bool { isPresent(in: ProcessInfo.processInfo.environment) }

  package static func isPresent(in environment: [String: String]) -> Bool {
    environment["LEASEHOLD_IMAGE"]?.isEmpty == false
  }

  /// The arguments with which a service runs, if it is started with `given`.
  package static func arguments<Settings: ServiceSettings>(_ given: [String], of type: Settings.Type)
    throws(SettingsError)
    -> [String]
  {
    guard isPresent else { return given }
    let raw = try Configuration<Settings>.read(given)
    guard raw.places.file == nil else { return given }
    if given.isEmpty, type == NodeSettings.self, usesUsualFile(raw) { return ["--config-file=\(usualFile)"] }
    // With a data directory of its own, a service has its sockets there, as it has outside of the image.
    let usualFolder = type == NodeSettings.self ? "\(raw.values["name"]?.last ?? "default").etcd" : "sidecar"
    guard raw.values["data-dir"] == nil, access(usualFolder, F_OK) != 0 else { return given }
    var missing = Settings.imageDefaults.filter { raw.values[$0.key] == nil }
    if type == NodeSettings.self, raw.values["cache"] == nil { missing = missing.filter { sockets[$0.key] == nil } }
    // These two belong together.
    if !clientURLs.keys.allSatisfy(missing.keys.contains) { missing = missing.filter { clientURLs[$0.key] == nil } }
    return missing.map { "--\($0.key)=\($0.value)" }.sorted() + given
  }

  /// Whether the user has put a file there, or has configured no cache. The bare name `ccache` only chooses that cache
  /// for commands.
  private static func usesUsualFile(_ raw: RawSettings) -> Bool {
    guard access(usualFile, F_OK) == 0 else { return false }
    let texts = [usualFile, originalFile].map { try? WholeFile.read($0, maxBytes: Limits.maxConfigFileBytes).get() }
    return texts[0] != texts[1] || [nil, ["ccache"]].contains(raw.values["cache"])
  }

  /// Without a Unix socket, the health check has nothing to ask. Returns why the address could not be written.
  static func announce(_ sidecar: NodeSettings.Sidecar?) -> String? {
    guard isPresent, let sidecar else { return nil }
    var path = sidecar.secondAPIPath
    if case .unix(let first) = sidecar.api { path = first }
    return path.flatMap { WholeFile.replace(addressFile, with: Array("unix:\(resolvedPath($0))\n".utf8)) }
  }
}
