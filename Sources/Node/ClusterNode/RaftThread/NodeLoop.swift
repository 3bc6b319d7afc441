import DequeModule
import FreedMemory
import Keyspace
import LogStorage
import Logging
import NIOCore
import NodeCore
import PeerProtocol
import Primitives
import Raft
import StateMachine

/// The raft thread: takes all events that have arrived, steps the member's core, hands entries to the log thread and
/// messages to the peers, applies committed entries and answers callers. One turn handles one batch of any size, with
/// one append and one hop per event loop.
///
/// Only its thread uses the loop. `inbox`, `applied` and the published values are shared.
final class NodeLoop {
  /// Largest batch that this thread writes to the log itself: a few puts.
  private static let maxBytesWrittenHere = 1_024
  /// The same for a step of background work that comes with them: an expiry of some thousand leases.
  private static let maxStepBytesWrittenHere = 16 * 1_024
  /// The memory for so many events is kept for the next turn: enough for a batch of a thousand callers.
  private static let maxKeptEvents = 8_192

  private let inbox: Mailbox<NodeEvent>
  private let applied: AppliedState
  private let auth: AuthGate
  private let barriers: ReadBarriers
  private let backlog: ProposalBacklog
  let published: PublishedStatus
  let quota: SpaceQuota
  private let writer: EngineWriter
  private let peers: any PeerLink
  let milestones: Milestones
  let directory: DataDirectory
  private var configuration: NodeConfiguration
  let logger: Logger
  private let log: WriteAheadLog

  private(set) var core: MemberCore
  private var busy = BusyRatio(openedAt: .now)
  private var crowd = LoadGauge(openedAt: .now)
  private var callers = PendingCalls<(waiter: Waiter, bytes: Int)>()
  private var readers = PendingCalls<ReadGroup>()
  private var completions = Completions()
  /// Empty between two turns.
  private var appliedEvents: [KeyspaceEvent] = []
  private var receivedState: ReceivedState?
  private var members: [ClusterMember] = []
  private var isListed = false
  private var stopRequests: [@Sendable () -> Void] = []

  init(
    core: consuming MemberCore, log: WriteAheadLog, applied: AppliedState, auth: AuthGate, writer: EngineWriter,
    quota: SpaceQuota, peers: any PeerLink, milestones: Milestones, directory: DataDirectory,
    inbox: Mailbox<NodeEvent>,
    barriers: ReadBarriers, backlog: ProposalBacklog, published: PublishedStatus, configuration: NodeConfiguration,
    logger: Logger
  ) {
    self.core = core
    self.log = log
    self.applied = applied
    self.auth = auth
    self.writer = writer
    self.quota = quota
    self.peers = peers
    self.milestones = milestones
    self.directory = directory
    self.inbox = inbox
    self.barriers = barriers
    self.backlog = backlog
    self.published = published
    self.configuration = configuration
    self.logger = logger
  }

  // MARK: The turn

  func run() {
    var events: Deque<NodeEvent> = []
    followMembers()
    noteMilestones()
    while stopRequests.isEmpty {
      // Often the disk is ready before the other members, and only their answer commits the entry.
      events = inbox.takeAll(until: core.nextWake(after: .now), spare: events, isEager: core.raft.awaitsDisk)
      repeat { turn(&events, at: .now) } while !events.isEmpty
    }
    shutDown()
  }

  private func turn(_ events: inout Deque<NodeEvent>, at now: MonotonicTime) {
    core.begin()
    if core.wantsThreadTime(at: now) { core.note(threadNanoseconds: ThreadTime.nanoseconds) }
    let waiting = barriers.takeAll()
    if !waiting.isEmpty { core.take(.read(readers.keep(waiting)), at: now) }
    take(&events, at: now)
    let load = load
    core.advance(at: now, load: load)
    if crowd.note(waiting: core.pendingCount + waiting.count, at: now) {
      (crowd.isCrowded ? WakePolicy.waits : .interrupts).adopt()
    }
    writer.load.note(isServingCallers: core.isServingCallers(at: now))
    if stopRequests.isEmpty, core.upkeepIsDue(at: now) { upkeep(at: now, load) }
    carryOut(at: now)
    if !core.isAskingForReads, barriers.awaitReaders() { inbox.post(.readBarrier) }
    published.observe(busyRatio: busy.note(from: now, to: .now))
  }

  private var load: StoreLoad {
    var load = StoreLoad(
      isFull: writer.load.isFull, isBlocked: writer.load.isBlocked, isRelaxed: quota.isRelaxed,
      takesAlarmBack: !configuration.disarmsAlarmsByHand)
    load.isNearlyFull = writer.load.isNearlyFull
    return load
  }

  /// Takes all events. A received state that is to replace this one's gets a turn of its own, so later events remain in
  /// the queue.
  private func take(_ events: inout Deque<NodeEvent>, at now: MonotonicTime) {
    var isFirst = true
    while let event = events.popFirst() {
      let isReadySnapshot = event.isReadySnapshot
      if isReadySnapshot, !isFirst { return events.prepend(event) }
      take(consume event, at: now)
      if isReadySnapshot { return }
      isFirst = false
    }
  }

  private func take(_ event: consuming NodeEvent, at now: MonotonicTime) {
    switch event {
    case .proposal(let proposal):
      let ticket = callers.keep((proposal.waiter, proposal.bytes))
      core.take(
        proposal.isBackground
          ? .backgroundProposal(proposal.commands, bytes: proposal.bytes, ticket: ticket)
          : .proposal(proposal.commands, bytes: proposal.bytes, ticket: ticket), at: now)
    case .readBarrier: break  // This turn has already taken the readers.
    case .persisted(let index, let term): core.take(.persisted(index: index, term: term), at: now)
    case .received(let messages, let peer):
      for message in messages { core.take(.received(message, from: peer), at: now) }
    case .disconnected(let peer): core.take(.disconnected(peer), at: now)
    case .testified(let testimony, let witness): core.take(.testified(testimony, by: witness), at: now)
    case .testify(let member, let answer): answer(applied.withLock { core.testimony(about: member, $0.machine) })
    case .expelled: tell(.removed)
    case .snapshotReady(let state): offer(state, at: now)
    case .snapshotSent(let peer, let index): core.take(.snapshotSent(to: peer, index: index), at: now)
    case .snapshotFailed(let peer, let index): core.take(.snapshotFailed(to: peer, index: index), at: now)
    case .transferLeadership(let target, let waiter):
      let ticket = callers.keep((waiter, 0))
      core.take(target.map { .transferLeadership(to: $0, ticket: ticket) } ?? .handOver(ticket: ticket), at: now)
    case .engineCommitted(let base, let logBytes):
      log.noteBase(base)
      core.take(.stored(index: base.index, logBytes: logBytes), at: now)
    case .engineBlocked: break
    case .burstEnded:
      // In this order, the raft thread does not wait for the turns of the tasks' threads.
      FreedMemory.giveBack()
      FreedMemory.giveBackOfTasks()
    case .quotaExceeded: core.take(.quotaExceeded, at: now)
    case .inquiry(let answer): answer(outlook)
    case .survey(let answer): answer(MemberProgress.ofOthers(core.raft, at: now))
    case .adjusted(let new, let settings):
      configuration.disarmsAlarmsByHand = new.disarmsAlarmsByHand
      core.adjust(to: settings, at: now)
    case .advanceClock(let milliseconds): core.take(.advanceClock(milliseconds: milliseconds), at: now)
    case .stop(let done):
      if !writer.load.isBlocked, applied.withLock({ $0.machine.leases.count > 0 }) { core.storeClock(at: now) }
      stopRequests.append(done)
    }
  }

  private func upkeep(at now: MonotonicTime, _ load: StoreLoad) {
    let (usedBytes, uncommittedBytes) = applied.withLock { contents in
      core.upkeep(&contents.machine, at: now, load: load)
      return (contents.machine.quotaBytes, contents.machine.uncommittedBytes)
    }
    guard core.output.hasCompacted else { return }
    quota.note(usedBytes: usedBytes)
    writer.note(.changes, recentBytes: uncommittedBytes)
  }

  // MARK: Output

  private func carryOut(at start: MonotonicTime) {
    var now = start
    if let mark = core.output.raft.restore { restore(mark, at: now) }
    // Flush before applying, so that the disk and the peers work at the same time as this thread.
    if let written = flush(at: now) {
      now = .now
      core.take(.persisted(index: written.index, term: written.term), at: now)
    }
    core.postponeStep()
    if !core.output.raft.commit.isEmpty { apply() }
    core.settle(at: now)
    if let written = flush(at: now) { inbox.post(.persisted(index: written.index, term: written.term)) }
    sendStates()
    for notice in core.output.notices { tell(notice) }
    if core.output.membersChanged { followMembers() }
    if core.output.alarmIsSettled { quota.releaseAlarm() }
    // Publish before any caller is answered: a caller that has transferred the leadership must see the new leader.
    published.update(core, pending: core.pendingCount, at: now)
    noteMilestones()
    answer()
  }

  /// - Returns: the last entry that this thread has written and made durable itself; nil if there is none.
  private func flush(at now: MonotonicTime) -> (index: LogIndex, term: Term)? {
    let parcel = core.takeParcel(at: now)
    if !parcel.messages.isEmpty { peers.send(parcel.messages) }
    return parcel.persist.isEmpty && parcel.held.isEmpty ? nil : persist(parcel.persist, parcel.held)
  }

  /// Messages that depend on durable data leave when this write, and all before it, are durable.
  private func persist(_ persist: Output.Persist, _ held: [Envelope]) -> (index: LogIndex, term: Term)? {
    if persist.isEmpty, log.isSettled {
      peers.send(held)
      return nil
    }
    let last = persist.entries.last.map { (index: $0.index, term: $0.term) }
    var request = LogAppend(
      vote: persist.hardState.map { PersistentVote(term: $0.term, vote: $0.vote, commit: $0.commit) },
      records: persist.entries.map(LogRecord.init(entry:)))
    if isWrittenHere(persist.entries), log.writeInPlace(request) {
      if !held.isEmpty { peers.send(held) }
      return last
    }
    request.completion = { [inbox, peers] in
      if !held.isEmpty { peers.send(held) }
      if let last { inbox.postLazily(.persisted(index: last.index, term: last.term)) }
    }
    log.append(request)
    return nil
  }

  /// Whether this thread may wait for the disk. With other members, heartbeats would wait too. During the write of a
  /// large batch, this thread had better prepare the next one.
  private func isWrittenHere(_ entries: [Entry]) -> Bool {
    guard core.raft.isAlone else { return false }
    var bytes = entries.reduce(0) { $0 + $1.payloadBytes }
    if entries.count > 1, let last = entries.last, core.isStep(last) {
      if last.payloadBytes > Self.maxStepBytesWrittenHere { return false }
      bytes -= last.payloadBytes
    }
    return bytes <= Self.maxBytesWrittenHere
  }

  private func apply() {
    let start = MonotonicTime.now
    let entryCount = core.output.raft.commit.count
    let stepStart = core.isStepping ? ThreadTime.nanoseconds : nil
    let (hasChanged, recentBytes, onDueKeys, mayKeepEvents) = applied.withLock { contents in
      contents.machine.bringPrevious(of: contents.watches.keysWithPrevious)
      let hasChanged = core.apply(to: &contents.machine, events: &appliedEvents)
      contents.watches.publish(
        appliedEvents, revision: contents.machine.keyspace.revision,
        compactRevision: contents.machine.keyspace.compactRevision)
      quota.note(usedBytes: contents.machine.quotaBytes)
      publishAuth(of: contents.machine)
      return (
        hasChanged, contents.machine.uncommittedBytes, contents.machine.mayHaveDueKeys ? contents.onDueKeys : nil,
        contents.watches.mayKeepEvents
      )
    }
    clearEvents(watchesMayKeepThem: mayKeepEvents)
    onDueKeys?()
    if hasChanged { published.noteChange() }
    writer.note(hasChanged || recentBytes > CommitSchedule.fewBytes ? .changes : .clockOnly, recentBytes: recentBytes)
    let end = MonotonicTime.now
    if let stepStart {
      let thread = ThreadTime.nanoseconds
      core.noteApplying(took: thread - stepStart, threadNanoseconds: thread, at: end)
    }
    published.observe(applied: entryCount, from: start, to: end)
  }

  private func clearEvents(watchesMayKeepThem isShared: Bool) {
    // Clearing a shared array in place would allocate a new one of the same size.
    if isShared || appliedEvents.capacity > Self.maxKeptEvents {
      appliedEvents = []
    } else {
      appliedEvents.removeAll(keepingCapacity: true)
    }
  }

  /// Publish before any caller is answered: a caller that has changed permissions must see the change.
  private func publishAuth(of machine: borrowing StateMachine) {
    if core.output.authChanged { auth.publish(machine.auth) }
    if !core.output.tokenChanges.isEmpty { auth.tokens.take(core.output.tokenChanges, at: .now) }
  }

  private func answer() {
    var bytes = 0
    for (ticket, result) in core.output.answers {
      let caller = callers.redeem(ticket)
      bytes += caller.bytes
      completions.add(caller.waiter, result)
    }
    if !core.output.answers.isEmpty { backlog.release(count: core.output.answers.count, bytes: bytes) }
    completions.deliver()
    for (ticket, failure) in core.output.reads {
      if failure != nil { published.noteFailedReadIndex() }
      readers.redeem(ticket).answer(failure.map { .failure($0) } ?? .success(()))
    }
  }

  // MARK: Other members

  private func followMembers() {
    let cluster = applied.withLock { $0.machine.cluster }
    let own = cluster.member(core.memberID)
    published.note(isLearner: own?.isLearner ?? false)
    isListed = own?.name == configuration.name && own?.clientURLs == configuration.clientURLs
    peers.setMembers(cluster.members, removed: cluster.removedMembers)
    members = cluster.members
  }

  private func noteMilestones() {
    guard core.takesPart else { return }
    milestones.admission.note()
    if isListed { milestones.listing.note() }
    if core.raft.leader != nil { milestones.leader.note() }
  }

  private var outlook: MemberOutlook {
    let leader = core.isLeader && !core.isReady ? nil : core.raft.leader
    let name = members.first { $0.id == leader }?.name
    return MemberOutlook(
      leader: leader.map { name ?? String($0, radix: 16) }, isLeader: core.isLeader, memberCount: members.count)
  }

  private func sendStates() {
    for peer in core.output.raft.sendSnapshot {
      let state = applied.withLock { copy($0.machine) }
      let message = core.snapshotMessage(of: state, to: peer)
      let (inbox, logger, index) = (inbox, logger, state.appliedIndex)
      logger.info("sending a snapshot to a member", metadata: ["to": "\(peer)", "index": "\(index)"])
      peers.sendState(state, message) { failure in
        guard let failure else { return inbox.post(.snapshotSent(to: peer, index: index)) }
        logger.warning(
          "cannot send a snapshot to a member: \(failure)", metadata: ["to": "\(peer)", "index": "\(index)"])
        inbox.post(.snapshotFailed(to: peer, index: index))
      }
    }
  }

  private func offer(_ state: ReceivedState, at now: MonotonicTime) {
    core.take(.snapshotReady(state.message), at: now)
    if core.output.raft.restore == nil {
      state.discard(from: writer.engine, logger)
    } else {
      receivedState = state
    }
  }

  /// Takes over a newer state from the leader. The engine installs it, then the log restarts after it. A crash in
  /// between leaves a state that is ahead of the log, which recovery handles.
  private func restore(_ mark: SnapshotMark, at now: MonotonicTime) {
    guard let state = receivedState, state.mark == mark else {
      preconditionFailure("asked to restore a state that has not been received")
    }
    receivedState = nil
    writer.install(state)
    log.restart(behind: LogBase(index: mark.last.index, term: mark.last.term))
    applied.withLock { contents in
      core.replaced(by: contents.machine, at: now)
      publishAuth(of: contents.machine)
    }
    logger.info("took the leader's state", metadata: ["index": "\(mark.last.index)", "from": "\(state.message.from)"])
  }

  // MARK: Shutdown

  private func shutDown() {
    for caller in callers.redeemAll() { completions.add(caller.waiter, .failure(.stopped)) }
    completions.deliver()
    for readers in [barriers.stop()] + readers.redeemAll() { readers.answer(.failure(.stopped)) }
    log.close()
    for done in stopRequests { done() }
  }
}

/// A borrowed machine cannot be returned without an explicit copy.
private func copy(_ machine: borrowing StateMachine) -> StateMachine { copy machine }
