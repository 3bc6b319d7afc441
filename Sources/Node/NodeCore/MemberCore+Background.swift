import Primitives
import Raft
import StateMachine

// Background work in the log: one step at a time, at the pace of `BackgroundPace`.

/// A log entry with background work.
struct BackgroundStep: Sendable {
  var kind: BackgroundPace.Kind
  var index: LogIndex
  var term: Term
  var proposedAt: MonotonicTime
}

/// The leases and keys that were changed by the entries of one turn.
struct AppliedUnits: Sendable {
  var all = 0
  /// The part of the background step, if it was among the entries.
  var step: (kind: BackgroundPace.Kind, units: Int)?
}

extension MemberCore {
  /// Whether a step has been appended and not applied yet.
  package var isStepping: Bool { lastStep.map { $0.index > applied.index && $0.term == raft.term } ?? false }

  /// Whether this entry is the last step.
  package func isStep(_ entry: Entry) -> Bool {
    lastStep.map { $0.index == entry.index && $0.term == entry.term } ?? false
  }

  /// Whether the next step may begin. Only for a leader that is ready.
  func mayStep(at now: MonotonicTime) -> Bool {
    let isLogWritten = !output.raft.persist.entries.isEmpty
    return !isStepping && now >= (isLogWritten ? pace.nextStep : pace.nextLoneStep)
  }

  /// Entries that are not committed and callers that are not answered, without the step: no caller need wait for it.
  var openCalls: (entries: LogIndex, callers: Int) {
    if raft.isAlone { return (0, inFlightCount) }
    guard isStepping, let lastStep else { return (raft.lastIndex - raft.commitIndex, inFlightCount) }
    let openSteps: LogIndex = lastStep.index > raft.commitIndex ? 1 : 0
    let stepCallers = inFlight[lastStep.index]?.callerCount ?? 0
    return (raft.lastIndex - raft.commitIndex - openSteps, inFlightCount - stepCallers)
  }

  /// If a step was committed together with callers' entries, leaves it to the next turn, so that their answers leave
  /// first. Call it right before the committed entries are applied.
  package mutating func postponeStep() {
    guard output.raft.commit.count > 1, let last = output.raft.commit.last, isStep(last) else { return }
    postponedStep = output.raft.commit.removeLast()
  }

  /// Whether callers have sent requests recently.
  package func isServingCallers(at now: MonotonicTime) -> Bool { pace.isServing(at: now) }

  /// The number of leases or keys that a background proposal should change, so that no caller waits long for it.
  package func proposalUnits(at now: MonotonicTime) -> Int { pace.units(of: .proposal, at: now) }

  /// The time at which a deferred proposal can be appended; nil if it first waits for an event.
  func nextDeferred(after now: MonotonicTime) -> MonotonicTime? {
    guard !deferred.isEmpty, isReady, !isStepping, !isBackgroundStopped, raft.transferTarget == nil else { return nil }
    return max(now, pace.nextLoneStep)
  }

  /// Appends the background proposal that has waited longest, in an entry of its own, behind those of callers. Takes
  /// turns with the expiry of leases.
  mutating func appendDeferred(at now: MonotonicTime) {
    guard !deferred.isEmpty, !isBackgroundStopped, mayStep(at: now) else { return }
    if chores.hasMoreDue, pace.lastKind == .proposal { return }
    let last = raft.lastIndex
    append([deferred.removeFirst()], at: now)
    if raft.lastIndex > last { noteStep(.proposal, at: now) }
  }

  /// Call it when the log's last entry has become a step.
  mutating func noteStep(_ kind: BackgroundPace.Kind, at now: MonotonicTime) {
    lastStep = BackgroundStep(kind: kind, index: raft.lastIndex, term: raft.term, proposedAt: now)
  }

  /// Counts what an entry has changed.
  mutating func noteUnits(of batch: CommandBatch, at index: LogIndex, _ term: Term, eventCount: Int) {
    var units = max(eventCount, batch.commands.count)
    for case .leaseExpire(let ids) in batch.commands { units += ids.count }
    output.appliedUnits.all += units
    guard let step = lastStep, step.index == index, step.term == term else { return }
    output.appliedUnits.step = (step.kind, units)
  }

  /// Whether the thread's processor time should be noted in this turn.
  package func wantsThreadTime(at now: MonotonicTime) -> Bool { pace.isUnderWay(at: now) }

  package mutating func note(threadNanoseconds: Int64) { pace.note(threadNanoseconds: threadNanoseconds) }

  /// Call it after `apply` if `isStepping` was true before. The time that it took determines the next step.
  /// - Parameters:
  ///   - nanoseconds: processor time that `apply` has used.
  ///   - threadNanoseconds: processor time that the thread has used in its life.
  package mutating func noteApplying(took nanoseconds: Int64, threadNanoseconds: Int64, at end: MonotonicTime) {
    guard let (kind, units) = output.appliedUnits.step, let lastStep else { return }
    pace.note(threadNanoseconds: threadNanoseconds)
    pace.noteStep(
      of: kind, units: units, took: nanoseconds * Int64(units) / Int64(max(output.appliedUnits.all, 1)),
      behindLog: max(0, end.nanoseconds - lastStep.proposedAt.nanoseconds - nanoseconds), at: end)
    if chores.hasMoreDue { chores.nextExpiryCheck = pace.nextLoneStep }
  }
}
