import PeerProtocol
import Primitives
import Raft
import StateMachine

// A member takes part in its cluster only while nothing shows that it has lost data.

extension MemberCore {
  enum Participation: Sendable {
    /// Raft receives no events until the check has a verdict.
    case checking(DataCheck)
    /// The member takes part, but its disk may still lack entries that it has acknowledged.
    case recovering
    case full
    /// Raft receives no further events.
    case ended
  }

  /// Whether the member votes and serves.
  package var takesPart: Bool {
    switch participation {
    case .recovering, .full: true
    case .checking, .ended: false
    }
  }

  /// Call it before the first turn. The shell then asks the other members for testimonies until `takesPart` is true. A
  /// member without others has nobody to ask, and takes part at once.
  package mutating func checkData(_ origin: DataOrigin, _ machine: borrowing StateMachine, at now: MonotonicTime) {
    guard !raft.isAlone else { return }
    let holdings = DataCheck.Holdings(
      term: raft.term, last: raft.lastEntry, commitIndex: raft.commitIndex, appliedIndex: applied.index,
      membership: raft.membership, cluster: machine.cluster)
    let patienceEnd = now.advanced(byMilliseconds: settings.electionTimeoutMilliseconds)
    participation = .checking(DataCheck(of: memberID, origin, holdings, patienceEnd: patienceEnd))
  }

  /// This member's answer to another one that starts.
  package func testimony(about member: NodeID, _ machine: borrowing StateMachine) -> Testimony {
    let log = Testimony.Log(
      witness: memberID, term: raft.term, leads: isLeader && takesPart, last: raft.lastEntry,
      appliedIndex: machine.appliedIndex, acknowledged: raft.acknowledged(by: member) ?? EntryID(index: 0, term: 0),
      durableIndex: raft.durableIndex)
    return Testimony(cluster: machine.cluster, log: log)
  }

  mutating func note(_ testimony: Testimony?, from witness: NodeID) {
    guard case .checking(var check) = participation else { return }
    check.note(testimony, from: witness)
    participation = .checking(check)
  }

  mutating func advanceDataCheck(at now: MonotonicTime) {
    if case .checking(let check) = participation {
      switch check.verdict(at: now) {
      case .open: return
      case .lost(let loss): return end(after: loss)
      case .trusted: participation = .full
      case .bounded(let latestTerm, let newest):
        raft.assumeForgotten(latestTerm: latestTerm, newest: newest)
        participation = .recovering
      }
      raft.restartElectionTimer(at: Instant(milliseconds: now.milliseconds))
      // This step hands out the new term and vote, and the entries that were committed before the start.
      step(.tick, at: now)
    }
    if case .recovering = participation, raft.hasRecoveredForgotten {
      participation = .full
      output.notices.append(.dataIsConfirmed)
    }
  }

  mutating func end(after loss: DataLoss) {
    participation = .ended
    output.notices.append(.dataIsLost(loss))
  }

  /// The time at which Raft or the check needs a turn.
  var consensusDeadline: Instant {
    switch participation {
    case .checking(let check): check.deadline.map { Instant(milliseconds: $0.milliseconds + 1) } ?? .never
    case .recovering, .full: raft.nextDeadline
    case .ended: .never
    }
  }
}
