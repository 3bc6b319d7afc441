/// The usual ports of a node, and the files of the installed package.
enum LocalSidecar {
  static let port: UInt16 = 7379
  static let address = "127.0.0.1:\(port)"
  static let storePort: UInt16 = 2379
  static let storeAddress = "127.0.0.1:\(storePort)"
  /// The sockets of the installed package.
  static let folder = "/run/leasehold"
  static let dataFolder = "/var/lib/leasehold"
  static let settingsFolder = "/etc/leasehold/"
  static let settingsFile = "\(settingsFolder)leasehold.yaml"
  static let sidecarSettingsFile = "\(settingsFolder)sidecar.yaml"
  static let socket = "\(folder)/api.sock"
  static let eventSocket = "\(folder)/events.sock"
  static let etcdSocket = "\(folder)/etcd.sock"
}
