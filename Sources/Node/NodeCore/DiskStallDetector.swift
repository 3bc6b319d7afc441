import Primitives
import Raft

/// Detects that a leader's own disk is stuck. The followers' disks still let entries commit, but the leader's own work
/// waits for its disk: responses to its clients, lease expiry and clock stamps. Another member should lead.
package struct DiskStallDetector: Sendable {
  private var durable: LogIndex = 0
  /// Time since which entries have been waiting without progress.
  private var waitsSince: MonotonicTime?

  package init() {}

  /// Returns true if nothing has become durable for `patienceMilliseconds`, and starts a new interval.
  package mutating func isExhausted(
    durable index: LogIndex, last: LogIndex, at now: MonotonicTime, patienceMilliseconds: Int64
  ) -> Bool {
    defer { durable = index }
    guard index < last else {
      waitsSince = nil
      return false
    }
    guard let start = waitsSince, index == durable else {
      waitsSince = now
      return false
    }
    guard now >= start.advanced(byMilliseconds: patienceMilliseconds) else { return false }
    waitsSince = now
    return true
  }
}

extension MemberCore {
  /// Transfers the leadership if this leader's disk has been stuck for two election timeouts. That is about the time
  /// that a failure of the leader would have cost.
  mutating func watchDisk(at now: MonotonicTime) {
    let isStuck = disk.isExhausted(
      durable: raft.durableIndex, last: raft.lastIndex, at: now,
      patienceMilliseconds: 2 * settings.electionTimeoutMilliseconds)
    guard isStuck, isLeader, raft.transferTarget == nil, let successor = mostAdvancedVoter,
      successor.match > raft.durableIndex
    else { return }
    output.notices.append(.diskIsStuck(successor: successor.id))
    step(.transferLeadership(to: successor.id), at: now)
  }

  /// The voter with the longest matching log among the other members that were heard recently.
  var mostAdvancedVoter: PeerProgress? {
    raft.progress.filter { $0.isActive && raft.membership.voters.contains($0.id) }.max { $0.match < $1.match }
  }
}
