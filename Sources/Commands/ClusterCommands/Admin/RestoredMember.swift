import ClusterNode
import CommandSupport
import HostSupport
import LeaseholdNodeAccess
import LeaseholdServiceSupport
import LeaseholdSettings
import PKI
import Primitives
import StateMachine

/// The member that `snapshot restore --config-file` makes.
///
/// All members must be restored with one list of members. Their config files have different lists after a member was added
/// or replaced, so the list comes from the snapshot, which is the same for all.
struct RestoredMember {
  private static let anotherList = "give the present members with --initial-cluster NAME=PEER-URL,…, on every member"

  /// Nil for a member that variables configure.
  private let file: String?
  private let settings: NodeSettings

  /// `arguments` are those of `leasehold node`.
  init(arguments: [String]) throws {
    let raw = try Configuration<NodeSettings>.read(arguments)
    file = raw.places.file
    if let fault = raw.faults.first { throw fault }
    settings = try NodeSettings(raw)
  }

  var dataDirectory: String { settings.dataDirectory }
  private var token: String { settings.cluster.initial.token }
  private var peerURLs: [String] { settings.advertisePeerURLs.map(\.description) }

  /// `list` is the text of `--initial-cluster`.
  func configuration(members list: String?, from snapshot: SnapshotFile) throws -> NodeConfiguration {
    var configuration = NodeConfiguration(
      name: settings.name, dataDirectory: settings.dataDirectory, clusterToken: token, peerURLs: peerURLs,
      clientURLs: settings.advertiseClientURLs.map(\.description))
    if let list {
      configuration.initialCluster = try InitialCluster.parse(list, token: token)
      try checkPlace(in: configuration.initialCluster)
    } else {
      configuration.initialCluster = try members(in: snapshot)
    }
    return configuration
  }

  private func checkPlace(in cluster: InitialCluster) throws {
    try cluster.check(name: settings.name, advertisedPeerURLs: peerURLs, addresses: HostAddresses.of)
  }

  private func members(in snapshot: SnapshotFile) throws -> InitialCluster {
    let started = try snapshot.read().machine.cluster.members.filter(\.hasStarted)
    let saved = InitialCluster(token: token, members: started.map { .init(name: $0.name, peerURLs: $0.peerURLs) })
    let hasPlace = (try? checkPlace(in: saved)) != nil
    // A single node may take the snapshot of any cluster.
    if !hasPlace, settings.cluster.initial.members.count == 1 { return settings.cluster.initial }
    let then = saved.members.isEmpty ? "names no members" : "has the members \(saved.text)"
    if let present = membersInFolder, present != saved {
      throw CommandFailure(
        "\(snapshot.path) \(then), but the cluster's folder has others: restore every member with "
          + "--initial-cluster \(present.text)")
    }
    guard hasPlace else {
      throw CommandFailure(
        "\(snapshot.path) \(then), and \(file ?? settings.name) is not one of them: \(Self.anotherList)")
    }
    return saved
  }

  /// Nil unless the config file is in a folder of `cluster init`.
  private var membersInFolder: InitialCluster? {
    guard let file else { return nil }
    let parts = resolvedPath(file).split(separator: "/").dropLast(2)
    guard let folder = ClusterFolder(ofAuthority: "/\(parts.joined(separator: "/"))/authority") else { return nil }
    let places = folder.members.map(\.place)
    return InitialCluster(token: token, members: places.map { .init(name: $0.name, peerURLs: [$0.url($0.ports.peer)]) })
  }
}
