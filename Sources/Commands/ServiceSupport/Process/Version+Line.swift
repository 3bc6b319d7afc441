import CommandSupport

extension Version {
  /// What `--version` prints.
  package static let line = "leasehold \(own) (etcd API \(etcdServer))"
}
