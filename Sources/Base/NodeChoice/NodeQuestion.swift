/// What a command needs a node for, and what its flags and variables say about the node.
package struct NodeQuestion: Hashable, Sendable {
  package enum Purpose: Hashable, Sendable, CaseIterable {
    /// `ls`, `set`, `doctor` and the other commands of a cache.
    case cache
    /// `janitor`, which needs an event socket.
    case events
    /// `snapshot save`.
    case backup
    /// `pipeline` and `confirm`.
    case pipeline
    /// `service`.
    case registry
    /// `lock` and `elect`.
    case lock
    /// `service --prefix` and `cluster replace`, which need etcd's API.
    case store
  }

  package var purpose: Purpose
  package var hasAPIFlag = false
  package var hasAPIVariable = false
  package var hasEndpoints = false
  /// Certificates for the sidecar's API.
  package var hasAPITLS = false
  /// Certificates for etcd's API, which etcdctl's variables can give too.
  package var hasStoreTLS = false
  /// A flag or a variable that means nothing to a sidecar's API, such as `--user`.
  package var hasEtcdSetting = false

  package init(_ purpose: Purpose) { self.purpose = purpose }
}
