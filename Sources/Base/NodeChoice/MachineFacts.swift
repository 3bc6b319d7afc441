/// What a command has found on its machine and in its working directory.
package struct MachineFacts: Hashable, Sendable {
  /// What a port does with a request in plain HTTP.
  package enum Port: Hashable, Sendable, CaseIterable {
    case closed
    case plain
    case secure
    /// A server that stands still may have TLS or not.
    case silent
  }

  /// 127.0.0.1:7379.
  package var apiPort = Port.closed
  /// The node below that also answers at `apiPort` in plain HTTP.
  package var apiPortOwner: LocalNode.Place?
  /// A node that is starting will answer at `apiPort` in plain HTTP.
  package var isPlainPortStarting = false
  /// 127.0.0.1:2379.
  package var storePort = Port.closed
  /// Nil unless the package is installed, or one of its sockets is there.
  package var service: LocalNode?
  /// Whether the file is there, even if nothing listens at it.
  package var serviceHasAPISocket = false
  package var serviceHasStoreSocket = false
  package var members: [LocalNode] = []
  /// Nodes that were started without `--data-dir`.
  package var dataFolders: [LocalNode] = []
  /// The data folders that have a socket for etcd's API, with the state of that socket.
  package var storeFolders: [LocalNode] = []
  /// etcd's API has a socket beside the one that `LEASEHOLD_API` names. The service's does not count.
  package var variableHasStoreSocket = false
  /// Further nodes that run in the working directory. Messages name them, but no rule chooses them.
  package var otherFolders: [LocalNode] = []
  /// Only watches of the cache count, if the command names one.
  package var watch: LocalNode?

  package init() {}

  /// Each node that is set up or running, once. One member stands for its cluster.
  package var nodes: [LocalNode] {
    let hasNodeAtPort = apiPort == .plain && (apiPortOwner == nil || owner?.state != .running)
    let port = hasNodeAtPort ? LocalNode(.apiPort, .running) : nil
    let member = Self.firstUp(among: members) ?? members.first { $0.state != .elsewhere }
    let all = [watch, port, member].compactMap(\.self) + dataFolders + otherFolders + [service].compactMap(\.self)
    return all.filter { $0.state != .elsewhere && !(hasNodeAtPort && $0.place == apiPortOwner) }
  }

  package var nodesWithSockets: [LocalNode] { members + dataFolders + otherFolders + [service].compactMap(\.self) }

  private var owner: LocalNode? { nodesWithSockets.first { $0.place == apiPortOwner } }

  static func firstUp(among nodes: [LocalNode]) -> LocalNode? {
    nodes.first { $0.state == .running && !$0.isSilent } ?? nodes.first(where: \.isUp)
  }
}
