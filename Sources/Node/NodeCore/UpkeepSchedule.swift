import Primitives
import StateMachine

/// Schedules the work that a member does by itself: lease expiry, clock stamps, compaction and alarms.
package struct UpkeepSchedule: Sendable {
  /// Longest time until the next check if nothing is due, unless the member is alone.
  static let idleMilliseconds: Int64 = 1_000
  static let longestSleepMilliseconds: Int64 = 600_000
  /// A crash of a member that is alone extends a lease by at most this part of its time.
  static let stampShare: Int64 = 32
  /// Shortest interval between checks for expired leases. An expiry is late by at most this interval and a commit.
  static let leaseTickMilliseconds: Int64 = 100
  /// Keys that compaction processes in one step. Nothing else can use the state meanwhile: about 0.3 ms.
  package static let compactedKeysPerStep = 250
  static let compactionPauseMilliseconds: Int64 = 1
  static let timeoutCheckMilliseconds: Int64 = 250
  /// Time after which an unanswered request to the leader is sent again.
  static let resendMilliseconds: Int64 = 500

  private var underWay: Set<Proposal.Upkeep> = []
  var lastStampAt: MonotonicTime
  var stampIntervalMilliseconds = Limits.leaseClockPersistIntervalMilliseconds
  var nextStamp: MonotonicTime { lastStampAt.advanced(byMilliseconds: stampIntervalMilliseconds) }
  var lastProposalAt: MonotonicTime
  var nextExpiryCheck: MonotonicTime
  var nextWheelTurn: MonotonicTime
  var soonestExpiryCheck: MonotonicTime
  /// More leases are due than the last step takes, or the expiry waits for another step.
  var hasMoreDue = false
  /// The quota has refused a request, and this member's alarm is not raised yet.
  var wantsAlarm = false
  var compactor: AutoCompactor

  init(at now: MonotonicTime, _ autoCompaction: AutoCompactionRule) {
    lastStampAt = now
    nextExpiryCheck = now
    nextWheelTurn = now
    lastProposalAt = now
    soonestExpiryCheck = now
    compactor = AutoCompactor(autoCompaction, at: now)
  }

  /// This member has become the leader.
  mutating func begin(at now: MonotonicTime) {
    lastStampAt = now
    nextExpiryCheck = now
  }

  /// This member has stepped down. The next leader takes over the unfinished work.
  mutating func end() {
    hasMoreDue = false
    underWay.remove(.expiry)
    underWay.remove(.clockStamp)
    underWay.remove(.promotion)
    underWay.remove(.compaction)
  }

  func isUnderWay(_ kind: Proposal.Upkeep) -> Bool { underWay.contains(kind) }

  mutating func start(_ kind: Proposal.Upkeep) { underWay.insert(kind) }

  mutating func finish(_ kind: Proposal.Upkeep) { underWay.remove(kind) }

  /// While an expiry is under way, no timer is needed: the member wakes up when it is applied.
  func nextWake(isReady: Bool) -> MonotonicTime {
    isReady && underWay.contains(.expiry) ? MonotonicTime(nanoseconds: .max) : nextExpiryCheck
  }
}

extension MemberCore {
  mutating func finish(_ kind: Proposal.Upkeep) {
    chores.finish(kind)
    if kind == .alarm { output.alarmIsSettled = true }
  }

  package func upkeepIsDue(at now: MonotonicTime) -> Bool {
    if !memberChanges.isEmpty, isReady { return true }
    if chores.wantsAlarm, !chores.isUnderWay(.alarm) { return true }
    return mustTend(at: now) || isReady && now >= chores.nextStamp
  }

  /// Also true if an expiry that waits can go to the log together with a request.
  private func mustTend(at now: MonotonicTime) -> Bool {
    if isReady, chores.isUnderWay(.expiry) { return false }
    return now >= chores.nextExpiryCheck || isReady && chores.hasMoreDue && mayStep(at: now)
  }

  /// Call it when it is due, with the state under its lock. Additional calls do no harm.
  package mutating func upkeep(_ machine: inout StateMachine, at now: MonotonicTime, load: StoreLoad) {
    if isReady { changeMembers(machine, at: now) }
    if mustTend(at: now) { tend(&machine, at: now, load) }
    stampClock(machine, at: now)
    tendAlarm(machine, at: now, load)
    publishAttributes(machine, at: now)
    if let learner = promotableLearner(in: machine.cluster) {
      propose(.member(.promote(id: learner)), as: .promotion, nil, at: now)
    }
    propose(at: now, load)
  }

  // MARK: Leases and compaction

  private mutating func tend(_ machine: inout StateMachine, at now: MonotonicTime, _ load: StoreLoad) {
    chores.soonestExpiryCheck = now.advanced(byMilliseconds: UpkeepSchedule.leaseTickMilliseconds)
    // Without traffic, nothing else moves the deadline wheel.
    if now >= chores.nextWheelTurn {
      chores.nextWheelTurn = chores.soonestExpiryCheck
      machine.turnWheel(to: isReady ? clock.read(at: now) : machine.clock)
    }
    let isCompacting = load.stopsBackground ? false : advanceCompaction(&machine)
    chores.hasMoreDue = false
    if isReady, !load.stopsBackground { chores.hasMoreDue = proposeExpiries(machine, at: now) }
    if !load.isFull { compactByRule(machine, at: now) }
    chores.stampIntervalMilliseconds = Limits.leaseClockPersistIntervalMilliseconds
    if chores.hasMoreDue {
      chores.nextExpiryCheck = nextStepCheck(at: now)
    } else if isIdleAndAlone(at: now), !isCompacting, !load.stopsBackground, machine.alarms.isEmpty {
      planSleep(machine, at: now)
    } else {
      chores.nextExpiryCheck = nextCheck(after: isReady ? nextDeadline(of: machine) : nil, at: now)
    }
    // A learner may be about to catch up.
    if isReady, !raft.membership.learners.isEmpty {
      chores.nextExpiryCheck = min(chores.nextExpiryCheck, chores.soonestExpiryCheck)
    }
    if isCompacting {
      let next = now.advanced(byMilliseconds: UpkeepSchedule.compactionPauseMilliseconds)
      chores.nextExpiryCheck = min(chores.nextExpiryCheck, next)
    }
    chores.nextExpiryCheck = min(chores.nextExpiryCheck, max(chores.compactor.nextLook, chores.soonestExpiryCheck))
  }

  private func isIdleAndAlone(at now: MonotonicTime) -> Bool {
    isReady && raft.isAlone && now >= chores.lastProposalAt.advanced(byMilliseconds: UpkeepSchedule.idleMilliseconds)
  }

  /// Sleeps until the nearest deadline, or until that needs the clock to be stored. Each applied entry ends the sleep.
  private mutating func planSleep(_ machine: borrowing StateMachine, at now: MonotonicTime) {
    let (ending, kept) = machine.leases.farDeadlines(from: machine.clock)
    // The entries of a cache are due one after the other, so their TTL counts, and not the time that the next one has left.
    let left = ending.map { $0.bound.milliseconds - clock.read(at: now).milliseconds }
    let share = min(left ?? .max, kept?.ttlMilliseconds ?? .max) / UpkeepSchedule.stampShare
    chores.stampIntervalMilliseconds = max(
      chores.stampIntervalMilliseconds, min(share, UpkeepSchedule.longestSleepMilliseconds))
    let ends = [ending?.bound, kept?.bound].compactMap { [clock] in $0.flatMap(clock.end) }
    chores.nextExpiryCheck = max(chores.soonestExpiryCheck, ends.reduce(chores.nextStamp, min))
  }

  /// Appends the clock of a member that is alone: before a clean stop, or to add time in which the clock stood still.
  package mutating func storeClock(adding milliseconds: Int64 = 0, at now: MonotonicTime) {
    guard isReady, raft.isAlone else { return }
    if milliseconds > 0 { clock.start(from: clock.read(at: now).advanced(byMilliseconds: milliseconds), at: now) }
    append(.tick, as: .clockStamp, at: now)
  }

  private mutating func compactByRule(_ machine: borrowing StateMachine, at now: MonotonicTime) {
    // A walk that began again and again would never reach the last keys.
    let revision = chores.compactor.look(
      at: now, revision: machine.keyspace.revision, compacted: machine.keyspace.compactRevision,
      leads: isReady && !machine.keyspace.isCompacting)
    guard let revision, !chores.isUnderWay(.compaction) else { return }
    output.notices.append(.autoCompaction(revision: revision))
    let command = Command.compact(revision: revision)
    // While authentication is enabled, a compaction without an author would be refused.
    append(machine.auth.isEnabled ? .authored(.member, command) : command, as: .compaction, at: now)
  }

  /// Returns whether there is more to compact.
  private mutating func advanceCompaction(_ machine: inout StateMachine) -> Bool {
    let before = machine.uncommittedBytes
    let isCompacting = machine.advanceCompaction(maxKeys: UpkeepSchedule.compactedKeysPerStep)
    if machine.uncommittedBytes != before { output.hasCompacted = true }
    return isCompacting
  }

  /// Returns whether to continue as soon as the pace permits: more leases are due than one step takes, or another step
  /// is under way.
  private mutating func proposeExpiries(_ machine: borrowing StateMachine, at now: MonotonicTime) -> Bool {
    guard mayStep(at: now) else { return true }
    let (due, isCut) = machine.expiryBatch(
      at: clock.latestPassedDeadline(at: now), maxUnits: pace.units(of: .expiry, at: now))
    pace.noteBacklog(isCut, at: now)
    // The leases are sorted by deadline.
    guard let first = due.first, let deadline = machine.leases.deadline(of: first) else { return false }
    if append(.leaseExpire(ids: due), as: .expiry, at: now) {
      output.notices.append(
        .expiring(leases: due.count, lagMilliseconds: clock.read(at: now).milliseconds - deadline.milliseconds))
    }
    return isCut
  }

  /// The earliest deadline at which this leader has to do something; a lower bound.
  private func nextDeadline(of machine: borrowing StateMachine) -> LeaseClock? {
    guard let kept = machine.leases.nextKeptDeadline(from: machine.clock) else { return machine.leases.nextDeadline }
    return machine.leases.nextDeadline.map { min($0, kept) } ?? kept
  }

  /// While a step is under way, its application determines the time of the next one (`noteApplying`). If none is, although
  /// its time has come, the log has refused it. It does so during a transfer of the leadership, for example.
  private func nextStepCheck(at now: MonotonicTime) -> MonotonicTime {
    isStepping || now >= pace.nextLoneStep ? chores.soonestExpiryCheck : pace.nextLoneStep
  }

  private func nextCheck(after deadline: LeaseClock?, at now: MonotonicTime) -> MonotonicTime {
    let soonest = now.advanced(byMilliseconds: UpkeepSchedule.leaseTickMilliseconds)
    guard let deadline, let moment = clock.end(of: deadline) else {
      return isReady ? soonest : now.advanced(byMilliseconds: UpkeepSchedule.idleMilliseconds)
    }
    // A lease that is granted meanwhile may expire before all known ones. So the next check is never further away than
    // the shortest TTL.
    return max(soonest, min(moment, now.advanced(byMilliseconds: UpkeepSchedule.idleMilliseconds)))
  }

  /// Appends the clock if it was not recorded for some time, or if a lasting key is due: only an applied clock says so.
  private mutating func stampClock(_ machine: borrowing StateMachine, at now: MonotonicTime) {
    let due = chores.nextStamp
    let soonest = chores.lastStampAt.advanced(byMilliseconds: UpkeepSchedule.leaseTickMilliseconds)
    guard isReady, now >= due || now >= soonest && machine.makesKeysDue(clock.read(at: now)) else { return }
    if machine.leases.count > 0, !chores.isUnderWay(.clockStamp) {
      append(.tick, as: .clockStamp, at: now)
    } else {
      chores.lastStampAt = now
    }
  }

  /// Appends the command in an entry of its own. Only for a leader that is ready. Returns false if the log refuses it.
  @discardableResult
  private mutating func append(_ command: Command, as kind: Proposal.Upkeep, at now: MonotonicTime) -> Bool {
    let batch = CommandBatch(clock: clock.read(at: now), commands: [command])
    let part = Flight.Part(
      source: .upkeep(kind), commandCount: 1, deadline: MonotonicTime(nanoseconds: .max))
    guard submit(batch, batch.encoded(), [part], at: now) else { return false }
    chores.start(kind)
    if kind == .expiry { noteStep(.expiry, at: now) }
    return true
  }

  // MARK: The quota's alarm and the member's attributes

  private mutating func tendAlarm(_ machine: borrowing StateMachine, at now: MonotonicTime, _ load: StoreLoad) {
    let alarm = Alarm(memberID: memberID, kind: .noSpace)
    let stands = machine.alarms.contains(alarm)
    if chores.wantsAlarm {
      // Propose the alarm until it is raised. A proposal may fail, or an earlier one may still clear the alarm, and the
      // refused client may not send another request. Only one proposal is under way at a time.
      chores.wantsAlarm = !stands
      if !stands { propose(.alarm(.activate, alarm), as: .alarm, .quotaAlarm(.activate), at: now) }
    } else if load.takesAlarmBack, load.isRelaxed, let cleared = stands ? alarm : abandonedAlarm(machine) {
      propose(.alarm(.deactivate, cleared), as: .alarm, .quotaAlarm(.deactivate), at: now)
    }
  }

  /// For the leader: the quota alarm of a member that cannot clear it, because it is absent or removed. All members
  /// have the same data, so the leader's usage decides. A member with a smaller quota raises its alarm again.
  private func abandonedAlarm(_ machine: borrowing StateMachine) -> Alarm? {
    guard isReady, machine.isActive(.noSpace) else { return nil }
    let away = raft.progress.filter { !$0.isActive }.map(\.id) + machine.cluster.removedMembers
    return machine.alarms.first { $0.kind == .noSpace && away.contains($0.memberID) }
  }

  /// Publishes the name and client URLs in the list of members once this member has started (etcd's `publish`).
  private mutating func publishAttributes(_ machine: borrowing StateMachine, at now: MonotonicTime) {
    // `DataCheck` concludes from the publication that this member has stored an entry, or has confirmed data as every
    // leader has.
    let mayPublish = isLeader || raft.leader != nil && applied.index > StateMachine.genesisIndex
    guard mayPublish, let known = machine.cluster.member(memberID) else { return }
    guard known.name != settings.name || known.clientURLs != settings.clientURLs else { return }
    let publication = MemberChange.publish(id: memberID, name: settings.name, clientURLs: settings.clientURLs)
    propose(.member(publication), as: .attributes, nil, at: now)
  }

  /// Proposes the command through the current leader.
  private mutating func propose(
    _ command: Command, as kind: Proposal.Upkeep, _ notice: Notice?, at now: MonotonicTime
  ) {
    guard !chores.isUnderWay(kind) else { return }
    chores.start(kind)
    if let notice { output.notices.append(notice) }
    enqueue(
      Proposal(
        commands: [command], bytes: command.approximateBytes, source: .upkeep(kind),
        deadline: now.advanced(byMilliseconds: settings.requestTimeoutMilliseconds)))
  }
}
