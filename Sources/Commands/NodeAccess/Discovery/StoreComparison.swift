import EtcdClient
import HostSupport
import SidecarCore

/// Whether a sidecar belongs to the store behind an etcd client. The IDs of clusters do not tell, because they are equal
/// for equal flags. So it looks for the sidecars' heartbeats, which name their processes.
package enum StoreComparison {
  case same
  case different
  /// The store has no heartbeat of any sidecar, and the sidecar cannot be asked.
  case probablyDifferent
  /// The store does not answer, or does not let this user read.
  case unknown

  private struct Cluster: Decodable {
    struct Node: Decodable { var metadata: [String: String] }

    var nodes: [Node]
  }

  private static let patience = Duration.seconds(3)

  package init(_ sidecar: SidecarCalls, _ store: ClusterOptions) async throws {
    let client = try store.client()
    await self.init(sidecar, through: client)
    await client.close()
  }

  private init(_ sidecar: SidecarCalls, through store: EtcdClient) async {
    let cluster = await within(Self.patience) {
      try? await sidecar.once(SidecarCalls.Request(.GET, "/v1/cluster")).decoded(as: Cluster.self)
    }
    let nodes = cluster??.nodes ?? []
    let processes = nodes.compactMap { $0.metadata["process"] }
    let layout = nodes.lazy.compactMap { $0.metadata["prefix"] }.first.map { StoreLayout(prefix: .init($0)) }
    let request = EtcdClient.RangeRequest(.prefix((layout ?? StoreLayout()).allNodes.array))
    guard let beats = await within(Self.patience, { try? await store.range(request).keyValues }) ?? nil else {
      self = .unknown
      return
    }
    let texts = beats.map { String(decoding: $0.value, as: UTF8.self) }
    if processes.isEmpty {
      self = beats.isEmpty ? .probablyDifferent : .unknown
    } else {
      let isShared = processes.contains { process in texts.contains { $0.contains("\"\(process)\"") } }
      self = isShared ? .same : .different
    }
  }

  /// The verb in "the sidecar … another store"; nil if there is nothing to warn of.
  package var doubt: String? {
    switch self {
    case .different: "belongs to"
    case .probablyDifferent: "seems to belong to"
    case .same, .unknown: nil
    }
  }
}
