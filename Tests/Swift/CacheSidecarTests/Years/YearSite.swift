import AttachedSidecars
import CacheSidecar
import EmbeddedStore
import EtcdStore
import HostSupport
import Keyspace
import NIOPosix
import Primitives
import SidecarCore
import Synchronization

/// The sidecars of a year and their store, on a clock that the test moves.
final class YearSite {
  enum Store {
    case node
    /// Two sidecars on one state.
    case cluster
    case etcd
  }

  private final class RealTime: Sendable {
    let milliseconds = Atomic<Int64>(0)
  }

  static let startWallMilliseconds: Int64 = 1_800_000_000_000
  private static let source = "/var/log/access.log"
  private static let layout = StoreLayout()

  let followsLog: Bool
  /// The first one evicts. Nil while it is stopped.
  private(set) var sidecars: [Sidecar?]
  /// For each sidecar, those that are attached to it.
  let attachments = [Attachments(), Attachments()]
  /// The last sidecar cannot read its reports.
  var isDeaf = false { didSet { noteFault() } }

  private let policy: CachePolicy
  private let node: VirtualNode?
  private let etcd: ModelEtcd?
  private var store: (any SidecarStore)?
  private var storeClock = StoreClockRecord()
  private let time = RealTime()

  init(_ kind: Store, policy: String, followsLog: Bool, quotaBytes: Int64?, fault: VirtualNode.Fault?) throws {
    self.policy = try CachePolicy(flag: policy)
    self.followsLog = followsLog
    node = kind == .etcd ? nil : VirtualNode(quotaBytes: quotaBytes, fault: fault)
    etcd = kind == .etcd ? ModelEtcd() : nil
    sidecars = kind == .cluster ? [nil, nil] : [nil]
  }

  var evictor: Sidecar { sidecars[0]! }
  var running: [Sidecar] { sidecars.compactMap(\.self) }

  // MARK: Processes

  /// A sidecar that follows a log is behind until `caughtUp`.
  func start() async throws {
    var clock = SidecarClock(
      monotonicMilliseconds: { [time] in time.milliseconds.load(ordering: .relaxed) },
      wallMilliseconds: { [time] in Self.startWallMilliseconds + time.milliseconds.load(ordering: .relaxed) })
    clock.sleep = { _ in }
    for place in sidecars.indices where sidecars[place] == nil {
      let store: any SidecarStore =
        node.map { NodeStore(node: $0, eventLoop: MultiThreadedEventLoopGroup.singleton.any(), clock: clock) }
        ?? ClusterStore(
          backend: etcd!, layout: Self.layout, shortestWindowMilliseconds: 3_600_000, clock: clock, logger: quietLogger)
      if place == 0 { self.store = store }
      // Each start is on another host, as in a container that is created again.
      let hearer = Hearer(
        name: "s\(place)", host: node == nil ? "host" : "\(clock.wallMilliseconds())", isUnique: node != nil)
      var setup = Sidecar.Setup(policies: [policy])
      (setup.clock, setup.hearer) = (clock, hearer)
      let sidecar = try await Sidecar.open(setup, on: store, logger: quietLogger)
      sidecar.hearing.listen("c", source: Self.source, prefix: "/", kind: followsLog ? .log : .socket)
      sidecar.hearing.noteLog("c", source: Self.source, hasEverything: followsLog)
      sidecar.hearing.noteLog("c", source: Self.source, isBehind: followsLog)
      sidecars[place] = sidecar
    }
    noteFault()
    await look()
  }

  func caughtUp() { for sidecar in running { sidecar.hearing.noteLog("c", source: Self.source, isBehind: false) } }

  func stop(_ places: some Sequence<Int>) { for place in places { sidecars[place] = nil } }

  private func noteFault() { sidecars.last??.hearing.noteLog("c", source: Self.source, isDeaf ? .notPermitted : nil) }

  /// Stores the live entries of a node without their last use, as format version 2 has them.
  func forgetLastUses() async throws {
    guard let store else { return }
    for stored in try await store.range(RangeQuery(.prefix(Self.layout.allRecords))).records where stored.lease != 0 {
      let decoded = try EntryRecord.decode(stored.value)
      guard let held = decoded.marker else { continue }
      var record = decoded.record
      record.lastUse = nil
      var put = PutRequest(stored.key, record.encoded(with: held))
      put.ignoresLease = true
      _ = try await store.commit([Transition(operations: [.put(put)])])
    }
  }

  // MARK: Time

  func advance(milliseconds: Int64) async throws {
    standStill(milliseconds: milliseconds)
    node?.advance(milliseconds: milliseconds)
    guard let etcd else { return }
    storeClock.milliseconds += milliseconds
    _ = try await etcd.transact(
      TransactionRequest(success: [.put(PutRequest(Self.layout.clock, storeClock.encoded()))]))
  }

  /// Time passes while no sidecar runs. The store's clock stands, but the leases of etcd do not.
  func standStill(milliseconds: Int64) {
    time.milliseconds.add(milliseconds, ordering: .relaxed)
    etcd?.jump(milliseconds: milliseconds)
  }

  func look() async { for sidecar in running { await sidecar.hearing.look() } }

  /// What the evictor does by itself all the time.
  func tend(watchesMarkers: Bool = true) async throws {
    // The first scan counts the entries. On etcd, scans stand in for the watch on markers.
    if etcd != nil && watchesMarkers || !evictor.totals(of: evictor.caches["c"]!).isExact { try await evictor.scan() }
    try await evictor.evictDue()
    try await evictor.tend()
    for _ in 0..<2 { try await (store as? NodeStore)?.compactIfNeeded() }
  }
}
