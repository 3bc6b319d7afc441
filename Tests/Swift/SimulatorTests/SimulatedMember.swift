import Keyspace
import LogStorage
import NodeCore
import PeerProtocol
import Primitives
import Raft
import StateMachine
import TestSupport

/// One member: the real core, state machine and log on a simulated disk. Performs the work of a node's threads step by
/// step.
final class SimulatedMember {
  /// The state of a running process.
  struct Life {
    private let holder: CoreHolder
    var machine: StateMachine
    var log: SynchronousLog
    /// Passed to the disk but not written yet.
    var writes: [(append: LogAppend, held: [Envelope])] = []
    var isWriting = false
    var logBytes: Int64 = 0
    var wakeAt: Int64 = .max
    /// Distinguishes this process from earlier ones, so that events scheduled for those are ignored.
    let number: Int

    init(core: consuming MemberCore, machine: StateMachine, log: SynchronousLog, number: Int) {
      holder = CoreHolder(core)
      self.machine = machine
      self.log = log
      self.number = number
    }

    var core: MemberCore {
      _read { yield holder.core }
      nonmutating _modify { yield &holder.core }
    }
  }

  /// Holds the core, which cannot be copied, so that `Life` can be.
  final class CoreHolder {
    var core: MemberCore
    init(_ core: consuming MemberCore) { self.core = core }
  }

  let id: NodeID
  let clusterID: UInt64
  var disk = SimulatedDisk()
  /// What `member/ORIGIN` says.
  var origin = DataOrigin.unconfirmed
  var engine = MemoryEngine()
  var life: Life?
  var lives = 0
  /// The difference between the member's clock and true time, in nanoseconds; random at each start.
  var clockOffset: Int64 = 0
  /// Events for a paused process wait here.
  var isPaused = false
  var backlog: [MemberEvent] = []
  var receivedState: (mark: SnapshotMark, machine: StateMachine)?
  var isDiskSlow = false
  /// The engine is far behind the log.
  var isStoreFull = false

  init(id: NodeID, clusterID: UInt64) {
    self.id = id
    self.clusterID = clusterID
  }

  func time(_ trueTime: Int64) -> MonotonicTime { MonotonicTime(nanoseconds: trueTime + clockOffset) }

  // MARK: Life and death

  /// Starts the process with the data on its disk.
  func start(settings: MemberSettings, genesis: ClusterState?, seed: UInt64, at trueTime: Int64) throws {
    clockOffset = Int64(seed % 1_000_000_000_000)
    var machine: StateMachine
    if engine.head != nil {
      machine = try engine.load()
    } else {
      machine =
        genesis.map {
          StateMachine.genesis(clusterID: $0.id, members: $0.members, membershipBytes: $0.membershipBytes)
        } ?? StateMachine()
      machine.recordChanges()
      engine.cut(&machine)
      engine.commit(&machine)
    }
    let base = LogBase(index: machine.appliedIndex, term: machine.appliedTerm)
    let (log, recovered) = try SynchronousLog.open(
      directory: "/member", base: base, options: LogOptions(segmentBytes: 16 * 1024), disk: disk)
    let isBehind = recovered.vote.term < base.term
    let now = time(trueTime)
    let raft = RaftCore(
      configuration: Configuration(
        id: id, electionTimeout: settings.electionTimeoutMilliseconds,
        heartbeatInterval: settings.heartbeatIntervalMilliseconds, seed: seed),
      membership: MemberCore.mark(of: machine).membership,
      recovered: HardState(
        term: max(recovered.vote.term, base.term), vote: isBehind ? 0 : recovered.vote.vote,
        commit: max(recovered.vote.commit, base.index)),
      log: (base.index, base.term, try recovered.records.map(Entry.init(record:))),
      now: Instant(milliseconds: now.milliseconds))
    var core = MemberCore(settings: settings, raft: raft, machine: machine, at: now)
    if recovered.vote.term == 0 { origin = .unconfirmed }
    core.checkData(origin, machine, at: now)
    lives += 1
    backlog = []
    isPaused = false
    receivedState = nil
    life = Life(core: core, machine: machine, log: log, number: lives)
  }

  /// Ends the process. A power failure also loses unsynced data and may tear a write in progress.
  func crash(losingPower: Bool, generator: inout SeededGenerator) {
    guard let life else { return }
    if losingPower, !life.writes.isEmpty {
      disk.crash(atOperation: disk.operations + Int.random(in: 1...3, using: &generator))
      // Fails if the power is lost during the write, which is intended.
      _ = Result { try life.log.append(life.writes.map(\.append)) }
    }
    if losingPower {
      disk.losePower(tearing: true, generator: &generator)
    } else {
      disk.endProcess()
    }
    engine.forgetPending()
    self.life = nil
    backlog = []
    isPaused = false
  }

  // MARK: The disk

  /// Writes all queued requests, like the log's thread. Returns the messages that may be sent now and the last
  /// persisted entry, for the core.
  func completeWrites() throws -> (held: [Envelope], persisted: EntryID?) {
    guard let writes = life?.writes, !writes.isEmpty else { return ([], nil) }
    life!.writes = []
    try life!.log.append(writes.map(\.append))
    life!.logBytes += writes.reduce(0) { $0 + $1.append.records.reduce(0) { $0 + Int64($1.encodedBytes) } }
    let last = writes.last { !$0.append.records.isEmpty }?.append.records.last
    return (writes.flatMap(\.held), last.map { EntryID(index: $0.index, term: $0.term) })
  }

  /// Passes the applied changes to the engine. A crash before `storeEnd` loses them.
  func storeBegin() {
    guard life != nil, engine.pending == nil else { return }
    engine.cut(&life!.machine)
  }

  /// Returns an event with the index up to which the state is stored.
  func storeEnd() throws -> MemberEvent? {
    guard life != nil, engine.pending != nil else { return nil }
    engine.commit(&life!.machine)
    let head = engine.head!
    try life!.log.noteBase(LogBase(index: head.appliedIndex, term: head.appliedTerm))
    return .stored(index: head.appliedIndex, logBytes: life!.logBytes)
  }

  /// Replaces this member's state with a received one. Returns the messages that were waiting for the disk.
  func restore(_ mark: SnapshotMark, at now: MonotonicTime) throws -> [Envelope] {
    guard let state = receivedState, state.mark.last == mark.last else {
      preconditionFailure("asked to restore a state that has not been received")
    }
    receivedState = nil
    // Writes passed to the log thread come before the restart.
    let (held, _) = try completeWrites()
    var machine = state.machine
    machine.recordChanges()
    engine = MemoryEngine()
    engine.cut(&machine)
    engine.commit(&machine)
    life!.machine = machine
    try life!.log.noteBase(LogBase(index: mark.last.index, term: mark.last.term))
    life!.core.replaced(by: machine, at: now)
    return held
  }
}
