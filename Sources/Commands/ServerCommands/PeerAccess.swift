import ClusterNode
import HostSupport
import LeaseholdServiceSupport
import LeaseholdSettings
import LogStorage
import Logging
import NIOCore
import NIOPosix
import PKI
import PeerProtocol
import PeerTransport
import Primitives
import StateMachine
import Wire

/// Access to the other members: how they are reached, their identities, and the port for their connections.
struct PeerAccess {
  let settings: NodeSettings
  let group: any EventLoopGroup
  let logger: Logger
  let trust: PeerTrust?

  private var tls: PeerTLS? { trust?.tls }

  init(_ settings: NodeSettings, group: any EventLoopGroup, logger: Logger) throws {
    self.settings = settings
    self.group = group
    self.logger = logger
    trust = try settings.cluster.peerTLS.map {
      try PeerTrust($0, settings.tls, members: MemberFiles(of: settings), logger: logger)
    }
  }

  func transport(_ identity: MemberIdentity, _ receiver: any PeerReceiver) -> PeerTransport {
    PeerTransport(
      PeerTransportConfiguration(
        clusterID: identity.clusterID, memberID: identity.memberID,
        advertisedURLs: settings.advertisePeerURLs.map(\.description), tls: tls),
      receiver: receiver, group: group, logger: logger)
  }

  func listen(_ transport: PeerTransport) async throws {
    for url in settings.cluster.listenPeerURLs {
      guard case .tcp(let host, let port) = url.address else {
        throw SettingsError("--listen-peer-urls: \(url) is not a TCP address")
      }
      try await transport.listen(host: host, port: port, isSecure: url.isSecure)
      logger.info("listening to peers", metadata: ["url": "\(url)"])
    }
  }

  // MARK: Asking other members

  /// The peer URLs of the other members in `--initial-cluster`.
  var initialPeerURLs: [String] {
    settings.cluster.initial.members.filter { $0.name != settings.name }.flatMap(\.peerURLs)
  }

  /// Asks the configured members for the cluster's ID and its list of members, and finds this member in the list by its
  /// peer URLs (etcd's `ValidateClusterAndAssignIDs`).
  func joiningIdentity() async throws -> MemberIdentity {
    let own = settings.advertisePeerURLs.map(\.description).sorted()
    var failures: [String] = []
    for url in initialPeerURLs {
      do {
        let cluster = try await describe(url).cluster
        guard let listed = member(withPeerURLs: own, in: cluster) else {
          failures.append("\(url) knows no member with the peer URLs \(own.joined(separator: ","))")
          continue
        }
        return MemberIdentity(clusterID: cluster.id, memberID: listed.id, name: settings.name)
      } catch {
        failures.append("\(error)")
      }
    }
    throw SettingsError(
      "cannot join the cluster: \(failures.isEmpty ? "--initial-cluster names no other member" : failures.joined(separator: "; "))"
    )
  }

  /// The identity that the running cluster has prepared for a new member at this member's URLs. So a member that
  /// replaces a lost one can start with the settings of the first.
  func successorIdentity() async -> MemberIdentity? {
    let initial = settings.cluster.initial
    let firstIDs = initial.members.map(initial.id(of:))
    for url in initialPeerURLs {
      // At the cluster's first start, the others may not be there.
      guard let cluster = try? await describe(url).cluster, cluster.id == initial.clusterID else { continue }
      let listed = member(withPeerURLs: settings.advertisePeerURLs.map(\.description), in: cluster)
      guard let listed, !listed.hasStarted, !firstIDs.contains(listed.id) else { continue }
      return MemberIdentity(clusterID: cluster.id, memberID: listed.id, name: settings.name)
    }
    return nil
  }

  /// Resolves names only if no member has these very URLs.
  private func member(withPeerURLs urls: [String], in cluster: ClusterState) -> ClusterMember? {
    cluster.members.first { Set($0.peerURLs) == Set(urls) }
      ?? cluster.members.first { member in
        PeerURL.urls(urls, missingIn: member.peerURLs, addresses: HostAddresses.of).isEmpty
          && PeerURL.urls(member.peerURLs, missingIn: urls, addresses: HostAddresses.of).isEmpty
      }
  }

  func describe(_ url: String, with hello: PeerHello = PeerDescription.stranger) async throws -> Testimony {
    try Testimony(decoding: try await ask(url, with: hello))
  }

  func ask(_ url: String, with hello: PeerHello) async throws -> [UInt8] {
    try await PeerDescription.ask(PeerURL(url), with: hello, tls: tls, group: group, logger: logger)
  }
}
