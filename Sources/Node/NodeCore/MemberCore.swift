import PeerProtocol
import Primitives
import Raft
import StateMachine

package struct MemberSettings: Sendable {
  package var memberID: NodeID
  /// Random at each start, to distinguish this run's proposals from those of earlier ones.
  package var session: UInt64
  package var electionTimeoutMilliseconds: Int64
  package var heartbeatIntervalMilliseconds: Int64
  /// Published in the list of members once this member has started.
  package var name: String
  package var clientURLs: [String]
  /// Refuse membership changes that would leave the cluster without a started quorum.
  package var checksReconfiguration = true
  /// Promote learners to voters automatically when they have caught up.
  package var promotesLearners = false
  /// Number of stored entries that are kept for members that lag.
  package var keptEntries: UInt64 = 100_000
  package var autoCompaction = AutoCompactionRule.off

  package init(
    memberID: NodeID, session: UInt64, electionTimeoutMilliseconds: Int64, heartbeatIntervalMilliseconds: Int64,
    name: String = "", clientURLs: [String] = []
  ) {
    self.memberID = memberID
    self.session = session
    self.electionTimeoutMilliseconds = electionTimeoutMilliseconds
    self.heartbeatIntervalMilliseconds = heartbeatIntervalMilliseconds
    self.name = name
    self.clientURLs = clientURLs
  }

  /// Time that a caller waits for a proposal or a read: etcd's `ReqTimeout`.
  package var requestTimeoutMilliseconds: Int64 { 5_000 + 2 * electionTimeoutMilliseconds }
}

/// A member of the cluster without its threads, disk and network: consensus, the lease clock, proposals and reads of
/// local and remote callers, lease expiry, membership changes. A running node's thread and the simulator both drive it.
///
/// One turn is: `begin`, `take` for each event, `advance`, `upkeep` when it is due, `takeParcel`, `postponeStep`,
/// `apply` if entries were committed, `settle`, and `takeParcel` again. The shell owns the state machine, because readers
/// share it, and lends it for `upkeep` and `apply`.
///
/// The type cannot be copied. A shell that keeps it in a class would otherwise copy it, and count all its references,
/// for each property that it reads.
package struct MemberCore: ~Copyable, Sendable {
  package internal(set) var settings: MemberSettings
  package internal(set) var raft: RaftCore
  package internal(set) var clock = LeaderClock()
  package var output = MemberOutput()

  /// The state machine's position and clock after the last `apply`.
  var applied: AppliedMark
  var heard = ObservedLeaderClock()
  /// Proposals that wait for a leader or for space.
  var waiting: [Proposal] = []
  var gathering = ProposalBatching()
  /// Background proposals that wait for their step.
  var deferred: [Proposal] = []
  var pace = BackgroundPace()
  /// The last step of background work that this leader has appended.
  var lastStep: BackgroundStep?
  /// That step, if it is committed and waits for the next turn.
  var postponedStep: Entry?
  /// Membership changes that wait to be checked against the state.
  var memberChanges: [Proposal] = []
  /// The entry of the last membership change that this leader has started.
  var lastMemberChange: LogIndex = 0
  /// Entries that this leader has appended and not applied yet, by log index.
  var inFlight: [LogIndex: Flight] = [:]
  /// Number of callers in `inFlight`.
  var inFlightCount = 0
  var forwards: ForwardTable
  var intake = ForwardIntake()
  var reads = ReadTable()
  var chores: UpkeepSchedule
  var tail: LogRetention
  /// States that are being sent to other members, by their last index.
  var sentStates: [NodeID: LogIndex] = [:]
  var transfer: (target: NodeID, ticket: Ticket, deadline: MonotonicTime)?
  var hashes = HashAgreement()
  var disk = DiskStallDetector()
  var patient = PatientMessages()
  /// The engine lags, so a follower accepts no entries that it would have to apply.
  var isStoreFull = false
  /// See `StoreLoad.stopsBackground`.
  var isBackgroundStopped = false
  var nextTimeoutCheck: MonotonicTime
  var participation = Participation.full
  /// An existential makes Swift handle this type by address. Otherwise the compiler's check for copies follows each of its
  /// nested fields through every method, which takes twice as long as the rest of this module's compilation.
  private let byAddress: (any Sendable)? = nil

  package struct AppliedMark: Sendable {
    var index: LogIndex
    var term: Term
    package var clock: LeaseClock
    /// Term of the last entry with a clock stamp, or a later term.
    package var stampTerm: Term

    package init(_ machine: borrowing StateMachine) {
      index = machine.appliedIndex
      term = machine.appliedTerm
      clock = machine.clock
      stampTerm = machine.appliedTerm
    }
  }

  struct Flight: Sendable {
    var term: Term
    var batch: CommandBatch
    /// Parts in the order of their commands. The forwarded ones come first, as in `CommandBatch.origins`.
    var parts: [Part]

    /// See `Proposal.callerCount`.
    var callerCount: Int {
      batch.origins.reduce(parts.count) { $0 + min($1.commandCount, ForwardTable.maxTogether) - 1 }
    }

    struct Part: Sendable {
      /// nil if the caller does not wait any more.
      var source: Proposal.Source?
      var commandCount: Int
      var deadline: MonotonicTime
    }
  }

  package init(settings: MemberSettings, raft: RaftCore, machine: borrowing StateMachine, at now: MonotonicTime) {
    self.settings = settings
    self.raft = raft
    applied = AppliedMark(machine)
    forwards = ForwardTable(session: settings.session)
    chores = UpkeepSchedule(at: now, settings.autoCompaction)
    tail = LogRetention(keptEntries: settings.keptEntries)
    nextTimeoutCheck = now
    clock.stop(at: machine.clock)
  }

  package var memberID: NodeID { settings.memberID }

  /// The leader's message for a member that receives this state.
  package func snapshotMessage(of machine: borrowing StateMachine, to peer: NodeID) -> Message {
    Message(from: memberID, to: peer, term: raft.term, body: .snapshot(Self.mark(of: machine)))
  }

  /// Identifies a state that is sent to another member.
  package static func mark(of machine: borrowing StateMachine) -> SnapshotMark {
    let bytes = machine.cluster.membershipBytes
    do {
      return SnapshotMark(
        last: EntryID(index: machine.appliedIndex, term: machine.appliedTerm),
        membership: try Membership(decodingState: bytes))
    } catch {
      preconditionFailure("the state's raft configuration cannot be understood: \(error)")
    }
  }

  package var isLeader: Bool { raft.role == .leader }
  /// Leads, and has applied everything that was committed in earlier terms.
  package var isReady: Bool { clock.isRunning }
  /// Number of read-index requests without a response in time.
  package var repeatedReadQuestions: Int { reads.repetitions }
  /// Proposals that have not been answered yet.
  package var pendingCount: Int {
    waiting.count + deferred.count + memberChanges.count + inFlightCount + forwards.count
  }

  // MARK: The turn

  package mutating func begin() {
    output.reset()
    if let step = postponedStep.take() { output.raft.commit.append(step) }
  }

  package mutating func take(_ event: consuming MemberEvent, at now: MonotonicTime) {
    switch event {
    case .proposal(let commands, let bytes, let ticket):
      chores.lastProposalAt = now
      pace.noteCaller(at: now)
      enqueue(proposal(of: commands, bytes: bytes, ticket: ticket, at: now))
    case .backgroundProposal(let commands, let bytes, let ticket):
      chores.lastProposalAt = now
      deferred.append(proposal(of: commands, bytes: bytes, ticket: ticket, at: now))
    case .read(let ticket):
      pace.noteCaller(at: now)
      reads.add(ticket, deadline: now.advanced(byMilliseconds: settings.requestTimeoutMilliseconds))
    case .persisted(let index, let term): step(.persisted(index: index, term: term), at: now)
    case .received(let message, let peer): receive(message, from: peer, at: now)
    case .testified(let testimony, let witness): note(testimony, from: witness)
    case .disconnected(let peer): step(.unreachable(peer), at: now)
    case .stored(let index, let logBytes):
      let keep = raft.isAlone ? index : tail.note(stored: index, logBytes: logBytes, sending: sentStates.values.min())
      step(.compact(through: keep), at: now)
    case .advanceClock(let milliseconds): storeClock(adding: milliseconds, at: now)
    case .quotaExceeded: chores.wantsAlarm = true
    case .snapshotReady(let message): step(.received(message), at: now)
    // Ignore the results of earlier transfers. If a newer state has replaced one, no further transfer is needed.
    case .snapshotSent(let peer, let index) where sentStates[peer] == index:
      sentStates[peer] = nil
      step(.snapshotSent(to: peer, index: index), at: now)
    case .snapshotFailed(let peer, let index) where sentStates[peer] == index:
      sentStates[peer] = nil
      step(.snapshotFailed(to: peer), at: now)
    case .snapshotSent, .snapshotFailed: break
    case .transferLeadership(let target, let ticket): transferLeadership(to: target, ticket, at: now)
    case .handOver(let ticket): handOver(ticket, at: now)
    }
  }

  /// Handles the passing of time: ticks, timeouts, and proposals and reads that wait for a leader or for space.
  package mutating func advance(at now: MonotonicTime, load: StoreLoad) {
    (isStoreFull, isBackgroundStopped) = (load.isFull, load.stopsBackground)
    advanceDataCheck(at: now)
    if now.milliseconds >= raft.nextDeadline.milliseconds { step(.tick, at: now) }
    if now >= nextTimeoutCheck { checkTimeouts(at: now) }
    if !raft.isAlone { watchDisk(at: now) }
    askForReads(at: now)
    propose(at: now, load)
  }

  /// The time of the next call of `advance` or `upkeep` if no event arrives.
  package func nextWake(after now: MonotonicTime) -> MonotonicTime {
    if postponedStep != nil { return now }
    var wake = now.advanced(
      byMilliseconds: raft.isAlone ? UpkeepSchedule.longestSleepMilliseconds : UpkeepSchedule.idleMilliseconds)
    // Compare in milliseconds, because the deadline of a leader without peers is too large for nanoseconds.
    let deadline = consensusDeadline.milliseconds
    if deadline < wake.milliseconds { wake = MonotonicTime(nanoseconds: deadline * 1_000_000) }
    if hasWaiters { wake = min(wake, nextTimeoutCheck) }
    if let end = gathering.end { wake = min(wake, end) }
    if let due = patient.nextDue { wake = min(wake, due) }
    if let next = nextDeferred(after: now) { wake = min(wake, next) }
    return min(wake, chores.nextWake(isReady: isReady))
  }

  private var hasWaiters: Bool { pendingCount > 0 || !reads.isEmpty || transfer != nil }

  /// Call it after everything in this turn has been applied.
  package mutating func settle(at now: MonotonicTime) {
    if let last = output.raft.commit.last { step(.applied(last.index), at: now) }
    followLeadership(at: now)
    settleReads(at: now)
    settleTransfer(at: now)
    for peer in output.raft.sendSnapshot { sentStates[peer] = applied.index }
  }

  /// Returns the data to write and send since the last call in this turn. Call it before `apply`, so that the disk and
  /// the peers work meanwhile, and again after `settle`.
  package mutating func takeParcel(at now: MonotonicTime) -> Parcel {
    // A removed member must learn of that before the shell closes its connections.
    let (isForAll, waiting) = (output.membersChanged, membersOfWaitingCallers)
    patient.sift(&output.raft.sendNow, term: raft.term, at: now) { isForAll || waiting.contains($0) }
    putCallersFirst()
    for message in output.raft.sendNow { send(message, at: now) }
    var held = output.raft.sendAfterPersist.map(\.message)
    patient.siftAcknowledgements(&held, term: raft.term, at: now)
    let parcel = Parcel(
      persist: output.raft.persist, messages: output.messages, held: held.map { ($0.to, .raft($0)) })
    output.raft.persist.hardState = nil
    output.raft.sendNow.removeAll(keepingCapacity: true)
    output.raft.sendAfterPersist.removeAll(keepingCapacity: true)
    // The parcel owns these arrays now. Clearing them in place would allocate new ones of the same size.
    output.raft.persist.entries = []
    output.messages = []
    return parcel
  }

  mutating func step(_ event: Event, at now: MonotonicTime) {
    guard takesPart else { return }
    raft.step(event, at: Instant(milliseconds: now.milliseconds), into: &output.raft)
    if let loss = output.raft.loss { end(after: loss) }
  }

  // MARK: Leadership

  /// Starts or stops the lease clock, which runs while this member leads and is ready. Proposals of a lost leadership
  /// remain: when the next leader's first entry is applied here, it is known which of them are lost (see `loseBefore`).
  private mutating func followLeadership(at now: MonotonicTime) {
    if isLeader, !clock.isRunning {
      guard applied.term == raft.term else { return }
      let start = heard.start(behind: applied)
      clock.start(from: start, at: now)
      // An earlier change of this member may not have been committed. Its index then belongs to another entry.
      lastMemberChange = 0
      chores.begin(at: now)
      intake.begin(term: raft.term)
      hashes.reset()
      output.notices.append(.leads(term: raft.term, clock: start))
    } else if !isLeader, clock.isRunning {
      clock.stop(at: applied.clock)
      chores.end()
      sentStates = [:]
      output.notices.append(.noLongerLeads)
    }
  }

  mutating func checkTimeouts(at now: MonotonicTime) {
    nextTimeoutCheck = now.advanced(byMilliseconds: UpkeepSchedule.timeoutCheckMilliseconds)
    timeOutProposals(at: now)
    timeOutReads(at: now)
    resendForwards(at: now)
  }
}
