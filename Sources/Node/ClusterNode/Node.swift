import Keyspace
import LogStorage
import Logging
import NIOCore
import NodeCore
import PeerProtocol
import PeerTransport
import Primitives
import Raft
import StateMachine
import StateStorage
import Synchronization

/// One member of the cluster in this process: opens its data directory, recovers, runs the raft thread and serves
/// requests through `NodeHandle`.
package final class Node: NodeHandle {
  package let configuration: NodeConfiguration
  package let published = PublishedStatus()
  package let identity: MemberIdentity
  package let auth: AuthGate
  private let applied: AppliedState
  let inbox: Mailbox<NodeEvent>
  private let peers: any PeerLink
  private let barriers = ReadBarriers()
  private let backlog = ProposalBacklog()
  package let milestones = Milestones()
  let log: WriteAheadLog
  let writer: EngineWriter
  package let quota: SpaceQuota
  let watchCounters: WatchCounters
  package let directory: DataDirectory
  private let leaseIDs: Mutex<SystemRandomNumberGenerator>
  private let thread = Mutex<DedicatedThread?>(nil)

  /// Recovers from the data directory and starts the raft thread. Throws errors that the operator has to resolve: a
  /// locked, foreign or damaged directory.
  package convenience init(
    configuration: NodeConfiguration, logger: Logger, connect: PeerConnector = { _, _ in NoPeers() }
  ) throws(StorageError) {
    try self.init(
      configuration: configuration, logger: logger,
      openStore: { directory, options, genesis throws(StorageError) in
        try StateEngine.open(directory: directory, options: options, genesis: genesis)
      }, connect: connect)
  }

  /// Starts the node with a state that `openStore` opens.
  package init(
    configuration: NodeConfiguration, logger: Logger, openStore: StateStoreOpener,
    connect: PeerConnector = { _, _ in NoPeers() }
  ) throws(StorageError) {
    self.configuration = configuration
    let directory = try DataDirectory.open(path: configuration.dataDirectory, walDirectory: configuration.walDirectory)
    self.directory = directory
    var hasStarted = false
    defer { if !hasStarted { directory.close() } }
    identity = directory.recordedIdentity ?? configuration.newIdentity
    var (engine, machine) = try openStore(
      directory.statePath, configuration.engineOptions,
      directory.recordedIdentity == nil ? configuration.genesis : nil)
    // Write the identity last: a directory with an identity must have its initial state.
    if directory.recordedIdentity == nil { try directory.establish(identity) }
    var base = LogBase(index: machine.appliedIndex, term: machine.appliedTerm)
    var entries: [Entry] = []
    configuration.progress?.begin(.readingLog, total: directory.logBytes)
    let (log, recovered) = try WriteAheadLog.open(
      directory: directory.memberPath, base: base, options: configuration.logOptions
    ) { (log) throws(StorageError) in entries = try Self.entries(of: log, in: directory) }
    configuration.progress?.begin(.applyingLog, total: Int64(entries.count))
    self.log = log
    for warning in recovered.warnings { logger.warning("\(warning)") }
    logger.info(
      "recovered",
      metadata: [
        "stored-index": "\(base.index)", "log-records": "\(recovered.records.count)",
        "keys": "\(machine.keyspace.keyCount)", "leases": "\(machine.leases.count)",
        "members": "\(machine.cluster.members.count)",
      ])
    if configuration.forcesNewCluster {
      try ForcedNewCluster.make(of: &machine, entries, memberID: identity.memberID, store: engine)
      entries = []
      base = LogBase(index: machine.appliedIndex, term: machine.appliedTerm)
      log.noteBase(base)
      logger.warning("this member has formed a new cluster", metadata: ["index": "\(base.index)"])
    }
    let origin = try directory.settleOrigin(vote: recovered.vote, machine, entries, identity.memberID, logger)
    quota = SpaceQuota(setting: configuration.quotaBackendBytes)
    quota.note(usedBytes: machine.quotaBytes)
    auth = AuthGate(machine.auth, tokenTTLSeconds: configuration.authTokenTTLSeconds)
    applied = AppliedState(machine)
    watchCounters = applied.withLock { $0.watches.counters }
    inbox = Mailbox()
    leaseIDs = Mutex(SystemRandomNumberGenerator())
    writer = EngineWriter(
      engine: engine, applied: applied, auth: auth, log: log, quota: quota,
      logLimitBytes: Int64(configuration.commitAfterLogBytes), inbox: inbox, logger: logger)
    writer.start()
    let receiver = NodePeerReceiver(
      inbox: inbox, applied: applied, store: engine, folder: directory.statePath, logger: logger)
    peers = connect(identity, receiver)
    startLoop(base: base, vote: recovered.vote, entries: entries, origin, logger: logger)
    hasStarted = true
  }

  private static func entries(
    of recovered: RecoveredLog, in directory: DataDirectory
  ) throws(StorageError) -> [Entry] {
    do throws(EntryRecordFailure) {
      return try recovered.records.map { record throws(EntryRecordFailure) in try Entry(record: record) }
    } catch {
      // The record's checksum was right, so a version that this program does not know has written it.
      throw .unknownEntry(directory: directory.walPath, reason: "\(error)")
    }
  }

  private func startLoop(
    base: LogBase, vote: PersistentVote, entries: [Entry], _ origin: DataOrigin, logger: Logger
  ) {
    let now = MonotonicTime.now
    var core = applied.withLock { contents in
      MemberCore(
        settings: memberSettings(of: configuration),
        raft: raft(base: base, vote: vote, entries: entries, contents.machine, at: now),
        machine: contents.machine, at: now)
    }
    applied.withLock { core.checkData(origin, $0.machine, at: now) }
    if core.takesPart { milestones.admission.note() }
    let loop = NodeLoop(
      core: core, log: log, applied: applied, auth: auth, writer: writer, quota: quota, peers: peers,
      milestones: milestones, directory: directory, inbox: inbox, barriers: barriers,
      backlog: backlog, published: published, configuration: configuration, logger: logger)
    // Only the new thread uses the loop from here on.
    nonisolated(unsafe) let moved = loop
    thread.withLock {
      $0 = DedicatedThread(name: "raft") { moved.run() }
    }
  }

  func memberSettings(of configuration: NodeConfiguration) -> MemberSettings {
    var settings = MemberSettings(
      memberID: identity.memberID, session: .random(in: 1 ... .max),
      electionTimeoutMilliseconds: configuration.electionTimeoutMilliseconds,
      heartbeatIntervalMilliseconds: configuration.heartbeatIntervalMilliseconds, name: configuration.name,
      clientURLs: configuration.clientURLs)
    settings.checksReconfiguration = configuration.checksReconfiguration
    settings.promotesLearners = configuration.promotesLearners
    settings.keptEntries = UInt64(configuration.keptEntries)
    settings.autoCompaction = configuration.autoCompaction
    return settings
  }

  private func raft(
    base: LogBase, vote: PersistentVote, entries: [Entry], _ machine: borrowing StateMachine, at now: MonotonicTime
  ) -> RaftCore {
    var raftConfiguration = Raft.Configuration(
      id: identity.memberID, electionTimeout: configuration.electionTimeoutMilliseconds,
      heartbeatInterval: configuration.heartbeatIntervalMilliseconds,
      seed: identity.memberID ^ UInt64(truncatingIfNeeded: now.nanoseconds))
    raftConfiguration.preVote = configuration.preVote
    // A state from elsewhere may have a later term than this member's log and vote. The member has not voted in that
    // term.
    let isBehind = vote.term < base.term
    return RaftCore(
      configuration: raftConfiguration, membership: MemberCore.mark(of: machine).membership,
      recovered: HardState(
        term: max(vote.term, base.term), vote: isBehind ? 0 : vote.vote,
        commit: max(vote.commit, base.index)),
      log: (snapshotIndex: base.index, snapshotTerm: base.term, entries: entries),
      now: Instant(milliseconds: now.milliseconds))
  }

  /// Transfers the leadership to another member, if this one leads and another is able to: client requests are then not
  /// interrupted by an election. Returns when the transfer has finished or timed out.
  package func handOver() async {
    await withCheckedContinuation { done in
      post(transferTo: nil, Waiter(eventLoop: nil) { _ in done.resume() })
    }
  }

  /// Stops the raft thread, syncs and closes the log, stores what the engine does not have yet and releases the
  /// directory's lock. Waiting requests fail with `.stopped`.
  package func stop() async {
    backlog.stop()
    await withCheckedContinuation { done in
      inbox.post(.stop { done.resume() })
    }
    thread.withLock { $0.take() }?.join()
    await writer.stop()
    directory.close()
  }

  // MARK: NodeHandle

  package var status: NodeStatus {
    let raft = published.snapshot
    let (appliedIndex, alarms) = applied.withLock { ($0.machine.appliedIndex, $0.machine.alarms) }
    let sizes = writer.load.sizes
    return NodeStatus(
      clusterID: identity.clusterID, memberID: identity.memberID, leaderID: raft.leader, name: configuration.name,
      term: raft.term, raftIndex: raft.lastIndex, appliedIndex: appliedIndex, databaseSizeBytes: sizes.fileBytes,
      databaseInUseBytes: sizes.inUseBytes, databaseQuotaBytes: quota.limitBytes ?? configuration.quotaBackendBytes,
      alarms: alarms, peerURLs: configuration.peerURLs, clientURLs: configuration.clientURLs)
  }

  package var header: (clusterID: UInt64, memberID: UInt64, term: UInt64) {
    (identity.clusterID, identity.memberID, published.term)
  }

  package func propose(_ commands: [Command], completion: @escaping @Sendable (ProposalResult) -> Void) {
    propose(commands, Waiter(eventLoop: nil, completion: completion))
  }

  package func proposeBeyondQuota(
    _ commands: [Command], inBackground: Bool, completion: @escaping @Sendable (ProposalResult) -> Void
  ) {
    propose(commands, Waiter(eventLoop: nil, completion: completion), isBackground: inBackground, isLimited: false)
  }

  package var spaceQuota: SpaceQuota? { quota }
  package var isStateBlocked: Bool { writer.load.isBlocked }
  package var isDiskFull: Bool { writer.load.sizes.isShortOfReserve }
  package var backgroundUnits: Int { published.snapshot.backgroundUnits }
  package var isServingCallers: Bool { published.snapshot.isServingCallers }

  package func propose(
    _ commands: [Command], on eventLoop: any EventLoop, completion: @escaping @Sendable (ProposalResult) -> Void
  ) {
    propose(commands, Waiter(eventLoop: eventLoop, completion: completion))
  }

  private func propose(_ commands: [Command], _ waiter: Waiter, isBackground: Bool = false, isLimited: Bool = true) {
    let bytes = commands.reduce(0) { $0 + $1.approximateBytes }
    if let refusal = refusal(of: isLimited ? commands : []) ?? backlog.refusal(bytes: bytes) {
      var refused = Completions()
      refused.add(waiter, .failure(refusal))
      refused.deliver()
      return
    }
    let event = NodeEvent.proposal(
      CallerProposal(commands: commands, bytes: bytes, isBackground: isBackground, waiter: waiter))
    guard let eventLoop = waiter.eventLoop, eventLoop.inEventLoop else { return inbox.post(event) }
    // One turn of the event loop may bring many requests. The raft thread takes them together.
    if inbox.postQuietly(event) { eventLoop.execute { [inbox] in inbox.wake() } }
  }

  /// - Parameter target: nil for the most suitable member.
  func post(transferTo target: NodeID?, _ waiter: Waiter) {
    if let refusal = backlog.refusal(bytes: 0) {
      var refused = Completions()
      refused.add(waiter, .failure(refusal))
      refused.deliver()
    } else {
      inbox.post(.transferLeadership(to: target, waiter))
    }
  }

  /// Refused writes also raise the alarm, as in etcd's `quotaAlarmer`.
  private func refusal(of commands: [Command]) -> ProposalError? {
    if published.isCorrupt { return .corrupt }
    if quota.admits(commands) { return nil }
    if quota.claimAlarm() { inbox.post(.quotaExceeded) }
    return .noSpace
  }

  package func defragment(
    on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, StorageError>) -> Void
  ) {
    writer.defragment { failure in
      eventLoop.execute { completion(failure.map { .failure($0) } ?? .success(())) }
    }
  }

  package func readBarrier(
    on eventLoop: any EventLoop, completion: @escaping @Sendable (Result<Void, ProposalError>) -> Void
  ) {
    if published.isCorrupt {
      eventLoop.execute { completion(.failure(.corrupt)) }
    } else if published.readsNeedNoRound {
      completion(.success(()))
    } else {
      // Readers that arrive in the same event-loop turn share one read-index request.
      if barriers.add(completion, on: eventLoop) { eventLoop.execute { [inbox] in inbox.post(.readBarrier) } }
    }
  }

  package func read<R>(_ body: (borrowing StateMachine) throws -> R) rethrows -> R {
    try applied.withLock { contents in try body(contents.machine) }
  }

  package var leaseClock: LeaseClock {
    max(published.snapshot.clock.read(at: .now), applied.withLock { $0.machine.clock })
  }

  package func pickLeaseID() -> LeaseID {
    while true {
      let id = leaseIDs.withLock { LeaseID.random(in: 1...LeaseID.max, using: &$0) }
      if !applied.withLock({ $0.machine.leases.contains(id) }) { return id }
    }
  }

  package func onDueKeys(_ action: @escaping @Sendable () -> Void) { applied.withLock { $0.onDueKeys = action } }

  package func openWatchSession(on eventLoop: any EventLoop, sink: any WatchSink) -> any WatchSession {
    applied.openWatchSession(on: eventLoop, sink: sink)
  }
}
