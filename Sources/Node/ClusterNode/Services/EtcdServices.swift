import EtcdAPI
import EtcdCoding
import NIOCore
import Primitives
import Wire

/// Settings of etcd's services, from etcd's flags.
package struct EtcdSettings: Sendable {
  /// `--max-request-bytes`.
  package var maxRequestBytes = Limits.maxRequestBytes
  /// `--max-txn-ops`.
  package var maxTxnOperations = Limits.maxTxnOperations
  /// Shorter leases are granted this many seconds (`NodeConfiguration.minLeaseTTLSeconds`).
  package var minLeaseTTLSeconds: Int64 = 2
  /// Interval at which streams whose clients require a leader are checked.
  package var electionTimeoutMilliseconds: Int64 = 1_000
  /// Interval of progress notifications for an idle watch with `progress_notify`. Up to a tenth is added at random.
  package var watchProgressInterval = TimeAmount.minutes(10)
  /// Plain version numbers: clients parse them and compare them with the versions that introduced a feature.
  package var serverVersion = "3.5.30"
  package var clusterVersion = "3.5.0"
  package var auth = AuthSettings()

  package init() {}
}

/// Implements etcd's gRPC API on `NodeHandle`.
package enum EtcdServices {
  /// The same as the generic method, but specialized for `Node`. A call from another module would run the generic
  /// services unspecialized, with a witness call for each use of the node.
  package static func register(
    into registry: inout GRPCRegistry, node: Node, settings: EtcdSettings, metrics: EtcdMetrics
  ) {
    registerAll(into: &registry, ServiceContext(node: node, settings: settings, metrics: metrics))
  }

  /// Registers KV, Watch, Lease, Cluster, Maintenance, Auth, v3lock, v3election, grpc.health.v1 and Leasehold's own
  /// lease service.
  package static func register(
    into registry: inout GRPCRegistry, node: some NodeHandle, settings: EtcdSettings, metrics: EtcdMetrics
  ) {
    registerAll(into: &registry, ServiceContext(node: node, settings: settings, metrics: metrics))
  }

  private static func registerAll(into registry: inout GRPCRegistry, _ context: ServiceContext<some NodeHandle>) {
    KVService(context).register(into: &registry)
    LeaseService(context).register(into: &registry)
    NativeLeaseService(context).register(into: &registry)
    registerWatch(into: &registry, context)
    ClusterService(context).register(into: &registry)
    MaintenanceService(context).register(into: &registry)
    AuthService(context).register(into: &registry)
    // These services call the methods registered above.
    LockService.register(into: &registry, context)
    ElectionService(context, inner: registry).register(into: &registry)
    HealthService.register(into: &registry)
  }
}

/// The objects that every service needs. It is a class so that the closures of each call retain only one object.
final class ServiceContext<Node: NodeHandle>: Sendable {
  let node: Node
  let settings: EtcdSettings
  let metrics: EtcdMetrics
  let supervisors = StreamSupervisors<Node>()

  init(node: Node, settings: EtcdSettings, metrics: EtcdMetrics) {
    self.node = node
    self.settings = settings
    self.metrics = metrics
  }

  func header(revision: Int64) -> EtcdResponseHeader {
    let (clusterID, memberID, term) = node.header
    var header = EtcdResponseHeader()
    header.clusterID = clusterID
    header.memberID = memberID
    header.raftTerm = term
    header.revision = revision
    return header
  }

  /// `header` for responses on the hot path.
  func answerHeader(revision: Int64) -> AnswerHeader {
    let (clusterID, memberID, term) = node.header
    return AnswerHeader(clusterID: clusterID, memberID: memberID, revision: revision, term: term)
  }

  var revision: Int64 { node.read { $0.keyspace.revision } }

  /// For responses that have no revision of their own.
  func headerNow() -> EtcdResponseHeader { header(revision: revision) }

  /// The status for every request that would use this member's state, while that state may be wrong.
  var stateRefusal: GRPCStatus? { node.isCorrupt ? EtcdErrors.corrupt : node.takesPart ? nil : EtcdErrors.noLeader }

  /// Refuses calls that a learner does not serve (as etcd's interceptors do), the same calls if this member's state may
  /// be wrong, and calls whose metadata requires a leader if there is none.
  func refusal(of call: any GRPCCall, onLearners: Bool = false) -> GRPCStatus? {
    if !onLearners, let refusal = stateRefusal { return refusal }
    if !onLearners, node.isLearner { return EtcdErrors.notSupportedForLearner }
    guard call.requiresLeader, node.status.leaderID == 0 else { return nil }
    return EtcdErrors.noLeader
  }

  /// etcd limits the size of the log entry, which is the request and about this many bytes around it.
  private static var entryEnvelopeBytes: Int { 18 }

  func checkSize(requestBytes: Int) throws(GRPCStatus) {
    if requestBytes + Self.entryEnvelopeBytes > settings.maxRequestBytes { throw EtcdErrors.requestTooLarge }
  }
}
