// A peer that lacks entries which the leader has dropped needs a state (thesis §5.3). The shell transfers states. This
// file decides when one is needed, and adapts the log to it.

extension RaftCore {
  /// A follower has received a state that ends at `mark`. If its log already reaches that entry, the state is not
  /// needed, and the mark only proves that everything up to it is committed.
  mutating func handle(_ mark: SnapshotMark, from leader: NodeID, at now: Instant, into output: inout Output) {
    guard !state.isLeader, mark.last.term <= term, mark.membership.fault == nil else { return }
    becomeFollower(term: term, leader: leader, at: now, into: &output)
    if mark.last.index <= log.commitIndex || log.contains(mark.last) {
      _ = commit(through: mark.last.index)
      acknowledge(log.commitIndex, to: leader, into: &output)
      return
    }
    log.restart(behind: mark.last)
    memberships = MembershipHistory(base: mark.membership)
    refreshStanding()
    resetElectionDeadline(now)
    // Earlier steps of the same output refer to the old log, so remove their requests.
    output.persist.entries.removeAll(keepingCapacity: true)
    output.commit.removeAll(keepingCapacity: true)
    output.sendAfterPersist.removeAll { $0.waitsFor.entry != nil }
    output.restore = mark
    acknowledge(mark.last.index, to: leader, into: &output)
  }

  /// The shell has transferred a state to `peer`, or has failed (`index` is nil).
  mutating func finishSnapshot(to peer: NodeID, index: LogIndex?) {
    guard state.isLeader, let slot = state.leadership.slot(of: peer) else { return }
    let reached = index.flatMap { $0 <= log.lastIndex ? $0 : nil }
    state.leadership.peers[slot].finishSnapshot(index: reached)
  }

  mutating func noteUnreachable(_ peer: NodeID) {
    guard state.isLeader, let slot = state.leadership.slot(of: peer) else { return }
    state.leadership.peers[slot].loseContact()
  }
}
