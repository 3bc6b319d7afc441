package enum Version {
  /// The release that this program is, or will be. docs/internals/formats.md lists the releases.
  package static let own = "0.13.0"
  /// The version that the etcd API reports. Clients parse it.
  package static let etcdServer = "3.5.30"
}
