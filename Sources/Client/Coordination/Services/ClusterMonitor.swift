import CoordinationCore
import EtcdClient
import Logging
import Primitives
import ServiceLifecycle
import Synchronization

/// Whether a node sends its beats; see its cases.
public typealias NodeState = CoordinationCore.NodeState

/// The interval and the location of the nodes' beats.
public struct BeatOptions: Hashable, Sendable {
  public static let standardPrefix = "/leasehold/nodes/"

  /// The prefix, including its final slash.
  public var prefix = BeatOptions.standardPrefix
  /// Time between two beats, in whole seconds, at least 1. The lease has the same TTL, so a node that dies is down
  /// within one beat.
  public var interval: Duration = .seconds(30)

  public init() {}
}

/// Sends this node's beats: a key under a lease, written again at each beat.
public struct ClusterBeat: Service {
  /// Metadata field with the interval in milliseconds.
  static let intervalName = "beat_ms"

  public let registration: ServiceRegistration

  /// - Parameter node: its `id` is the node's name.
  public init(
    _ node: ServiceInstance, client: EtcdClient, options: BeatOptions = BeatOptions(),
    logger: Logger = Logger(label: "cluster-beat", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    var node = node
    node.metadata[Self.intervalName] = String(options.interval.wholeMilliseconds)
    var registering = ServiceRegistration.Options()
    registering.ttl = options.interval
    registering.beat = options.interval
    registration = ServiceRegistration(
      node, under: options.prefix, client: client, options: registering, logger: logger)
  }

  public func run() async throws { try await registration.run() }
}

/// Reports which nodes send their beats. A node that dies is `down` within a beat and a tick, when its lease has
/// expired; one that leaves in order is `down` at once. A node whose beats stop while its lease lives is `late` after a
/// beat and a tick, and `down` after three beats. Nothing is judged while the store is unavailable.
public final class ClusterMonitor: Service {
  public struct Node: Hashable, Sendable {
    public var name: String
    public var address: String
    public var metadata: [String: String]
    public var state: NodeState
    /// When the node entered this state.
    public var since: ContinuousClock.Instant
    public var lastBeat: ContinuousClock.Instant
  }

  /// All nodes at one moment. Nodes that are down are listed for a day.
  public struct Cluster: Hashable, Sendable {
    /// Sorted by name.
    public var nodes: [Node]
    /// The store is unavailable, and the states are the last known ones.
    public var isStale: Bool
  }

  public struct Event: Hashable, Sendable {
    public var node: Node
    public var cluster: Cluster
  }

  private static let tick = Duration.seconds(1)
  private static let memory = Duration.seconds(86_400)
  /// For nodes that do not announce an interval.
  private static let standardInterval = BeatOptions().interval

  private let directory: ServiceDirectory
  private let clusters = Broadcast(Cluster(nodes: [], isStale: true))
  private let followers = Mutex<[Int: AsyncStream<Event>.Continuation]>([:])
  private let lastFollower = Mutex(0)
  private let logger: Logger

  public init(
    client: EtcdClient, prefix: String = BeatOptions.standardPrefix, options: FollowOptions = FollowOptions(),
    logger: Logger = Logger(label: "cluster-monitor", factory: { _ in SwiftLogNoOpLogHandler() })
  ) {
    directory = ServiceDirectory(prefix: prefix, client: client, options: options, logger: logger)
    self.logger = logger
  }

  /// The last known state.
  public var cluster: Cluster { clusters.value }

  /// Each change of a node's state from now on, until `run` ends. A reader that is more than 4,096 events behind loses
  /// the oldest. `cluster` in each event has the complete state.
  public func events() -> AsyncStream<Event> {
    let (events, continuation) = AsyncStream.makeStream(of: Event.self, bufferingPolicy: .bufferingNewest(4_096))
    let number = lastFollower.withLock { last in
      last += 1
      return last
    }
    followers.withLock { $0[number] = continuation }
    continuation.onTermination = { [weak self] _ in self?.followers.withLock { _ = $0.removeValue(forKey: number) } }
    return events
  }

  /// Runs until the task is cancelled or a graceful shutdown begins.
  public func run() async throws {
    try await cancelWhenGracefulShutdown {
      try await withThrowingTaskGroup { group in
        group.addTask { try await self.directory.run() }
        group.addTask { await self.judge() }
        defer { group.cancelAll() }
        try await group.next()
      }
    }
    clusters.finish()
    for follower in followers.withLock({ Array($0.values) }) { follower.finish() }
  }

  private func judge() async {
    var watch = BeatWatch(
      tickMilliseconds: Self.tick.wholeMilliseconds, memoryMilliseconds: Self.memory.wholeMilliseconds)
    var known: [String: ServiceInstance] = [:]
    var seen = 0
    while !Task.isCancelled {
      var verdicts: [BeatWatch.Verdict] = []
      let version = directory.lists.version
      if version.number > seen, version.value.revision > 0 {
        seen = version.number
        watch.setBlind(version.value.isStale, at: .now)
        take(version.value.instances, into: &watch, &known, &verdicts)
      }
      watch.tick(at: .now, &verdicts)
      known = known.filter { watch.nodes[$0.key] != nil }
      tell(verdicts, watch, known, isStale: version.value.isStale)
      // Changes are judged at once, missing beats at the next tick.
      await withTaskGroup { group in
        group.addTask { _ = await self.directory.lists.next(after: version.number) }
        group.addTask { try? await Task.sleep(for: Self.tick) }
        await group.next()
        group.cancelAll()
      }
    }
  }

  private func take(
    _ instances: [ServiceInstance], into watch: inout BeatWatch, _ known: inout [String: ServiceInstance],
    _ verdicts: inout [BeatWatch.Verdict]
  ) {
    let now = MonotonicTime.now
    for instance in instances {
      known[instance.id] = instance
      let interval = instance.metadata[ClusterBeat.intervalName].flatMap { Int64($0) } ?? 0
      watch.heard(
        instance.id, beat: instance.revision,
        intervalMilliseconds: interval > 0 ? interval : Self.standardInterval.wholeMilliseconds, at: now, &verdicts)
    }
    let present = Set(instances.map(\.id))
    for name in known.keys.sorted() where !present.contains(name) { watch.gone(name, at: now, &verdicts) }
  }

  private func tell(
    _ verdicts: [BeatWatch.Verdict], _ watch: BeatWatch, _ known: [String: ServiceInstance], isStale: Bool
  ) {
    let nodes = watch.nodes.sorted { $0.key < $1.key }.map { name, node in
      Node(
        name: name, address: known[name]?.address ?? "", metadata: known[name]?.metadata ?? [:], state: node.state,
        since: node.since.instant, lastBeat: node.heardAt.instant)
    }
    let cluster = Cluster(nodes: nodes, isStale: isStale)
    if cluster != clusters.value { clusters.publish(cluster) }
    for verdict in verdicts {
      logger.info("node state changed", metadata: ["node": "\(verdict.name)", "state": "\(verdict.state)"])
      guard let node = nodes.first(where: { $0.name == verdict.name }) else { continue }
      let event = Event(node: node, cluster: cluster)
      for follower in followers.withLock({ Array($0.values) }) { follower.yield(event) }
    }
  }
}
