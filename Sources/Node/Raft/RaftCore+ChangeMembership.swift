// The leader's side of membership changes (thesis §4): one at a time, each in force as soon as it is appended.

extension RaftCore {
  /// Checks come in the order in which an operator can act on the refusals.
  mutating func propose(
    _ target: Membership, _ command: [UInt8], at now: Instant, into output: inout Output
  ) {
    output.accepted = nil
    output.refusedMembership = refusal(of: target)
    guard output.refusedMembership == nil else { return }
    output.accepted = (log.lastIndex + 1, term)
    appendMembership(memberships.latest.step(to: target), command, at: now, into: &output)
  }

  private func refusal(of target: Membership) -> MembershipRefusal? {
    guard case .leader(let leadership) = state else { return .notLeader }
    guard target.isTarget else { return .impossibleTarget }
    guard leadership.transfer == nil else { return .transferUnderWay }
    guard hasCommittedInTerm else { return .notReady }
    let isSettled = memberships.latestIndex <= log.commitIndex && !memberships.latest.isJoint
    return isSettled ? nil : .changeUnderWay
  }

  private mutating func appendMembership(
    _ membership: Membership, _ command: [UInt8], at now: Instant, into output: inout Output
  ) {
    appendOwn(.membership(membership, command: command), into: &output)
    replicateToAll(.entries, into: &output)
    // The new membership may need fewer responses, so some reads may be confirmed already.
    settleReads(at: now, into: &output)
  }

  /// Acts on a membership that has been committed. A joint membership is followed by the final one (§4.3). Removed
  /// peers have received the change and are dropped. A leader that was removed steps down (§4.2.2).
  mutating func followCommittedMembership(at now: Instant, into output: inout Output) {
    guard memberships.latestIndex <= log.commitIndex else { return }
    let membership = memberships.latest
    if membership.isJoint {
      appendMembership(membership.leftJoint, [], at: now, into: &output)
      return
    }
    if membership.isVoter(configuration.id) {
      reconcilePeers(next: log.lastIndex + 1)
      return
    }
    inviteSuccessor(into: &output)
    becomeFollower(term: term, leader: nil, at: now, into: &output)
  }

  /// Keeps a `Peer` for each other member of the latest membership and of the last committed one. New peers start with
  /// the entry at `next`.
  mutating func reconcilePeers(next: LogIndex) {
    let settled = memberships.membership(asOf: log.commitIndex)
    let others = Set(memberships.latest.members).union(settled.members).subtracting([configuration.id])
    let old = state.leadership
    state.leadership.peers = others.sorted().map { old.peer($0) ?? Peer(id: $0, next: next) }
    if let transfer = old.transfer, !memberships.latest.isVoter(transfer.target) { state.leadership.transfer = nil }
  }
}
