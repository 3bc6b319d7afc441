import CoordinationCore
import HostSupport
import InsightCore
import Keyspace
import Logging
import Primitives
import SidecarCore
import Synchronization

/// Registers this process as a node of the engine's cluster, and tracks the other nodes. Each node has a key under a
/// session's lease, and writes it again at each beat. `BeatWatch` defines when a node is late or down.
package final class NodeBeats: Sendable {
  package static let standardInterval: Int64 = 30_000
  /// Replaces the standard on a node with one member. No program can read its key while it is down. A shorter lease would make
  /// the node store its lease clock more often.
  private static let loneInterval: Int64 = 28_800_000
  private static let tickMilliseconds = SidecarClock.tickMilliseconds
  /// The time for which nodes that are down are still shown.
  private static let memoryMilliseconds: Int64 = 86_400_000
  /// In the metadata: the validity and the file of the certificate that ends first.
  private static let certificateName = "certificate"
  /// In the metadata: the process's `EventHub.owner`, in hex.
  package static let ownerName = "hub"
  /// In the metadata of every release. A user's program may be a node too, with a version of its own.
  package static let processName = "process"
  package static let versionName = "version"
  private static let retryDelay: Int64 = 500
  private static let farewell = Duration.seconds(1)

  package struct View: Sendable {
    package var nodes: [(name: String, node: BeatWatch.Node, record: NodeRecord)]
    /// The store has not answered for too long.
    package var isStale: Bool
    package var now: Int64
  }

  private struct State {
    var watch = BeatWatch(
      tickMilliseconds: NodeBeats.tickMilliseconds, memoryMilliseconds: NodeBeats.memoryMilliseconds)
    var records: [String: NodeRecord] = [:]
    /// The time of the store's last answer.
    var heardAt: Int64?
    var isBlind = true
  }

  private struct Ended: Error {}

  private let store: any SidecarStore
  private let prefix: Bytes
  private let name: String
  private let record: NodeRecord
  private let givenInterval: Int64
  private let clock: SidecarClock
  private let logger: Logger
  private let certificates: @Sendable () async -> [Checkup.Certificate]
  private let state = Mutex(State())

  /// - Parameter metadata: more information to show about this node.
  package init(
    store: any SidecarStore, layout: StoreLayout, name: String, address: String, metadata: [String: String] = [:],
    intervalMilliseconds: Int64 = NodeBeats.standardInterval, clock: SidecarClock = .system, logger: Logger,
    certificates: @escaping @Sendable () async -> [Checkup.Certificate] = { [] }
  ) {
    self.certificates = certificates
    self.store = store
    prefix = layout.allNodes
    self.name = name
    record = NodeRecord(address: address, metadata: metadata)
    givenInterval = intervalMilliseconds
    self.clock = clock
    self.logger = logger
  }

  /// Runs until the task is cancelled.
  package func run() async {
    await withTaskGroup { group in
      group.addTask { await self.again { try await self.beat() } }
      group.addTask { await self.again { try await self.follow() } }
      group.addTask { await self.judge() }
    }
  }

  private func again(_ body: () async throws -> Void) async {
    while !Task.isCancelled {
      do {
        try await body()
      } catch {
        if Task.isCancelled { return }
        logger.debug("the nodes' keys", metadata: ["reason": "\(error)"])
      }
      // A cancelled wait ends the loop.
      try? await clock.sleep(Self.retryDelay)
    }
  }

  private var interval: Int64 {
    givenInterval == Self.standardInterval && clock.isAlone ? Self.loneInterval : givenInterval
  }

  private var now: MonotonicTime { MonotonicTime(nanoseconds: clock.monotonicMilliseconds() * 1_000_000) }

  // MARK: Beating

  /// Runs until the session ends or the interval changes. Failed requests are repeated while the lease may still exist: a key that disappears
  /// and comes back would look like a node that has restarted.
  private func beat() async throws {
    let interval = interval
    var session = SessionWatch(ttlMilliseconds: interval, grantedAt: clock.monotonicMilliseconds())
    let lease = try await store.openSession(ttlMilliseconds: interval)
    do {
      var step = 0
      while interval == self.interval {
        let issuedAt = clock.monotonicMilliseconds()
        do {
          // The lease is renewed three times a beat.
          if step % 3 == 0 { try await write(lease, interval) }
          if step > 0 {
            guard try await store.keepSession(lease) else { throw Ended() }
            session.renewed(issuedAt: issuedAt)
          }
          heard()
          step += 1
        } catch let error as SidecarStoreError {
          guard case .unavailable = error, !session.isOverdue(at: clock.monotonicMilliseconds()) else { throw error }
        }
        if interval == givenInterval { try await clock.sleep(session.intervalMilliseconds) }
        while interval != givenInterval, clock.isAlone, now.milliseconds - issuedAt < session.intervalMilliseconds {
          try await clock.sleepUntilTick()
        }
      }
    } catch {
      await end(lease)
      throw error
    }
  }

  private func write(_ lease: LeaseID, _ interval: Int64) async throws {
    var record = record
    record.metadata[NodeRecord.intervalName] = String(interval)
    let loaded = await certificates().filter { $0.problem == nil }
    // With a certificate that is not valid yet, this is the only way to tell the others.
    let early = loaded.first { $0.beginsMilliseconds > clock.wallMilliseconds() }
    if let first = early ?? loaded.min(by: { $0.endsMilliseconds < $1.endsMilliseconds }) {
      record.metadata[Self.certificateName] = "\(first.beginsMilliseconds) \(first.endsMilliseconds) \(first.file)"
    }
    let put = PutRequest(prefix + Bytes(name), record.bytes, lease: lease)
    let outcomes = try await store.commit([Transition(operations: [.put(put)])])
    guard outcomes.first?.revision != nil else { throw Ended() }
  }

  private func heard() {
    let now = clock.monotonicMilliseconds()
    state.withLock { $0.heardAt = now }
  }

  /// Ends the session, even if this task is cancelled. If that fails, the key expires with its lease.
  private func end(_ lease: LeaseID) async {
    let (store, logger) = (store, logger)
    await Task {
      await withTaskGroup { group in
        group.addTask {
          do { try await store.endSession(lease) } catch {
            logger.debug("a node's key was not removed; it expires by itself", metadata: ["reason": "\(error)"])
          }
        }
        group.addTask { try? await Task.sleep(for: Self.farewell) }
        await group.next()
        group.cancelAll()
      }
    }.value
  }

  // MARK: Listening

  private func follow() async throws {
    var revision = try await look()
    for try await batch in store.watch(prefix: prefix, from: revision + 1, telling: .changes) {
      let events = batch.events.filter { $0.record.modRevision > revision }
      revision = max(revision, batch.revision)
      take(events)
    }
  }

  private func look() async throws -> Int64 {
    let found = try await store.range(RangeQuery(.prefix(prefix)))
    let now = now
    state.withLock { state in
      state.watch.setBlind(false, at: now)
      state.isBlind = false
      state.heardAt = now.milliseconds
      var verdicts: [BeatWatch.Verdict] = []
      for record in found.records { hear(record, &state, &verdicts, now) }
      let present = Set(found.records.compactMap { nodeName($0.key) })
      for name in state.records.keys where !present.contains(name) { state.watch.gone(name, at: now, &verdicts) }
      tell(verdicts)
    }
    return found.revision
  }

  private func nodeName(_ key: Bytes) -> String? {
    guard key.hasPrefix(prefix) else { return nil }
    return String(decoding: key.array[prefix.count...], as: UTF8.self)
  }

  private func hear(
    _ found: KeyRecord, _ state: inout State, _ verdicts: inout [BeatWatch.Verdict], _ now: MonotonicTime
  ) {
    guard let name = nodeName(found.key) else { return }
    let record = NodeRecord(found.value)
    state.records[name] = record
    state.watch.heard(
      name, beat: found.modRevision, intervalMilliseconds: record.intervalMilliseconds, at: now, &verdicts)
  }

  private func take(_ events: [KeyspaceEvent]) {
    let now = now
    state.withLock { state in
      var verdicts: [BeatWatch.Verdict] = []
      for event in events {
        if case .put = event.kind {
          hear(event.record, &state, &verdicts, now)
        } else if let name = nodeName(event.record.key) {
          state.watch.gone(name, at: now, &verdicts)
        }
      }
      tell(verdicts)
    }
  }

  /// Checks the nodes once a tick. While the store does not answer, their states do not change. When it answers again,
  /// all nodes are read.
  private func judge() async {
    while (try? await clock.sleepUntilTick()) != nil {
      let patience = clock.isAlone ? .max : interval / 3 + 2 * Self.tickMilliseconds
      if view.nodes.contains(where: { $0.name != name && $0.node.state != .down }) { clock.gate?.wake() }
      let now = now
      let mustLook = state.withLock { state -> Bool in
        guard let heardAt = state.heardAt else { return false }
        let isBlind = now.milliseconds - heardAt > patience
        if isBlind, !state.isBlind {
          state.watch.setBlind(true, at: now)
          state.isBlind = true
        }
        guard !state.isBlind else { return !isBlind }
        var verdicts: [BeatWatch.Verdict] = []
        state.watch.tick(at: now, &verdicts)
        state.records = state.records.filter { state.watch.nodes[$0.key] != nil }
        tell(verdicts)
        return false
      }
      if mustLook {
        do { _ = try await look() } catch { logger.debug("the nodes' keys", metadata: ["reason": "\(error)"]) }
      }
    }
  }

  private func tell(_ verdicts: [BeatWatch.Verdict]) {
    for verdict in verdicts {
      logger.info("node state changed", metadata: ["node": "\(verdict.name)", "state": "\(verdict.state)"])
    }
  }

  // MARK: Showing

  package var certificatesOfOthers: [Checkup.Certificate] {
    view.nodes.filter { $0.name != name && $0.node.state != .down }.compactMap { name, _, record in
      guard let parts = record.metadata[Self.certificateName]?.split(separator: " ", maxSplits: 2), parts.count == 3,
        let begins = Int64(parts[0]), let ends = Int64(parts[1]), min(begins, ends) >= 0
      else { return nil }
      var certificate = Checkup.Certificate(file: String(parts[2]), use: "as its heartbeat reports")
      certificate.machine = name
      (certificate.beginsMilliseconds, certificate.endsMilliseconds) = (begins, ends)
      return certificate
    }
  }

  /// See `Checkup.oldReleases`.
  package var oldReleases: [String: String] {
    var versions: [String: String] = [:]
    for (name, node, record) in view.nodes where node.state != .down && record.metadata[Self.processName] != nil {
      if let version = record.metadata[Self.versionName], OldestRelease.excludes(version) { versions[name] = version }
    }
    return versions
  }

  /// The name of the running sidecar that has this `EventHub.owner`.
  package func name(ofOwner owner: UInt64) -> String? {
    view.nodes.first { $0.node.state != .down && $0.record.metadata[Self.ownerName] == String(owner, radix: 16) }?.name
  }

  package var view: View {
    let now = clock.monotonicMilliseconds()
    return state.withLock { state in
      let nodes = state.watch.nodes.sorted { $0.key < $1.key }.map { name, node in
        (name: name, node: node, record: state.records[name] ?? NodeRecord(address: "", metadata: [:]))
      }
      return View(nodes: nodes, isStale: state.isBlind, now: now)
    }
  }
}
