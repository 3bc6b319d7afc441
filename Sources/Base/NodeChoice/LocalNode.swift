/// A node that a command may ask, and what the command has seen of it.
package struct LocalNode: Hashable, Sendable {
  package enum Place: Hashable, Sendable {
    /// The sidecar at `--api`.
    case flag
    /// The sidecar at `LEASEHOLD_API`, or etcd's API beside that socket.
    case variable
    /// The store at `--endpoints` or `ETCDCTL_ENDPOINTS`.
    case endpoints
    /// The user's own watches. The cache or the path of a command chooses among them.
    case watch
    /// The sidecar at 127.0.0.1:7379.
    case apiPort
    /// The store at 127.0.0.1:2379.
    case storePort
    /// The service of the installed package.
    case service
    /// A member that `cluster init` has made in the working directory, such as `cluster/m1`.
    case member(folder: String)
    /// A node or a sidecar with its data in the working directory.
    case dataFolder(String)
  }

  package enum State: Hashable, Sendable {
    case running
    /// This user may not open its socket.
    case forbidden
    case starting
    case stopped
    /// Its files are here, but it has no API at the usual socket: it is an etcd, or its settings name another address.
    case elsewhere
  }

  package let place: Place
  package var state: State
  /// It accepts connections, but does not answer.
  package var isSilent = false
  /// It is known not to have the cache that the command names.
  package var lacksCache = false
  /// False for a member that has never run in its folder. That folder may be meant for another machine.
  package var hasData = true

  package init(_ place: Place, _ state: State) {
    self.place = place
    self.state = state
  }

  package var isUp: Bool { state == .running || state == .starting }

  /// The folder in the working directory that has its sockets.
  package var folder: String? {
    switch place {
    case .member(let folder), .dataFolder(let folder): folder
    default: nil
    }
  }
}
