/// The usual ports of a node, and the files of the installed package.
package enum LocalSidecar {
  package static let port: UInt16 = 7379
  package static let address = "127.0.0.1:\(port)"
  package static let storePort: UInt16 = 2379
  package static let storeAddress = "127.0.0.1:\(storePort)"
  /// The sockets of the installed package.
  package static let folder = "/run/leasehold"
  package static let dataFolder = "/var/lib/leasehold"
  package static let settingsFolder = "/etc/leasehold/"
  package static let settingsFile = "\(settingsFolder)leasehold.yaml"
  package static let sidecarSettingsFile = "\(settingsFolder)sidecar.yaml"
  package static let socket = "\(folder)/api.sock"
  package static let eventSocket = "\(folder)/events.sock"
  package static let etcdSocket = "\(folder)/etcd.sock"
}
