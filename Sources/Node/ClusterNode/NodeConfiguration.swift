import LogStorage
import Primitives
import StateStorage

/// The settings of a member, already checked by the code that read the flags.
package struct NodeConfiguration: Sendable {
  package var name: String
  package var dataDirectory: String
  /// Directory of the log; nil for the data directory.
  package var walDirectory: String?
  package var peerURLs: [String]
  package var clientURLs: [String]
  package var clusterToken: String
  /// The initial members, or the members that a joining one contacts first. Without a value this member is the only
  /// one. Ignored once the member has data.
  package var initialCluster: InitialCluster {
    get { givenCluster ?? InitialCluster(token: clusterToken, members: [.init(name: name, peerURLs: peerURLs)]) }
    set { givenCluster = newValue }
  }
  private var givenCluster: InitialCluster?
  /// The member joins a running cluster (`--initial-cluster-state existing`) and receives its state.
  package var joinsExisting = false
  /// Refuse membership changes that could cost the quorum (`--strict-reconfig-check`).
  package var checksReconfiguration = true
  /// Start a new cluster of this member alone from its data (`--force-new-cluster`).
  package var forcesNewCluster = false
  /// Number of applied entries that are kept for members that lag.
  package var keptEntries = 100_000
  package var heartbeatIntervalMilliseconds: Int64 = 100
  package var electionTimeoutMilliseconds: Int64 = 1_000
  /// The engine commits at once when more bytes than this have been logged since its last commit.
  package var commitAfterLogBytes = Limits.commitAfterLogBytes
  /// `--quota-backend-bytes`: 0 for etcd's default, negative for no limit.
  package var quotaBackendBytes: Int64 = 0
  /// Keeps room on the disk for the log and the state, because the node has to clean a cache that may fill that disk.
  package var keepsDiskReserve = false
  /// Lets the log and the reserves start small and grow with the data, for a node in a user's home.
  package var savesSpace = false
  /// The history that the leader compacts by itself.
  package var autoCompaction = AutoCompactionRule.off
  /// Keep the space alarm until an operator disarms it, as etcd does, even if there is space again.
  package var disarmsAlarmsByHand = false
  package var unsafeNoFsync = false
  /// Seconds after which an unused simple token expires (`--auth-token-ttl`).
  package var authTokenTTLSeconds: Int64 = 300
  /// The identity assigned by the cluster that this member joins; nil for an initial member.
  package var joiningAs: MemberIdentity?
  package var preVote = true
  /// Promote learners to voters automatically when they have caught up.
  package var promotesLearners = false
  /// Learns how far the opening of the data is.
  package var progress: OpeningProgress?

  package init(
    name: String, dataDirectory: String, clusterToken: String = "etcd-cluster", peerURLs: [String] = [],
    clientURLs: [String] = []
  ) {
    self.name = name
    self.dataDirectory = dataDirectory
    self.peerURLs = peerURLs
    self.clientURLs = clientURLs
    self.clusterToken = clusterToken
  }

  private static let smallSegmentBytes = (128 << 10, 4 << 20)

  var engineOptions: EngineOptions {
    var options = EngineOptions(unsafeNoSync: unsafeNoFsync)
    (options.keepsReserve, options.hasSmallReserve) = (keepsDiskReserve, savesSpace)
    options.progress = progress
    return options
  }

  var logOptions: LogOptions {
    var options = LogOptions(unsafeNoFsync: unsafeNoFsync)
    options.reserveBytes = keepsDiskReserve ? Limits.diskReserveBytes : 0
    if savesSpace { (options.firstSegmentBytes, options.segmentBytes) = Self.smallSegmentBytes }
    options.progress = progress
    return options
  }

  /// The shortest lease, by etcd's rule: one and a half election timeouts, rounded up to seconds, so that a lease
  /// cannot end in the middle of an election.
  package var minLeaseTTLSeconds: Int64 { (3 * electionTimeoutMilliseconds / 2 + 999) / 1_000 }
}
