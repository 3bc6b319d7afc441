// Leadership transfer (thesis §3.10): the leader refuses proposals, brings its successor up to date and asks it to
// campaign at once. The successor needs no pre-vote, and the others vote for it although they still hear the old
// leader.

struct Transfer: Hashable, Sendable {
  var target: NodeID
  /// Time at which the leader cancels the transfer and accepts proposals again.
  var deadline: Instant
}

extension RaftCore {
  mutating func transfer(to target: NodeID, at now: Instant, into output: inout Output) {
    guard case .leader(let leadership) = state, let slot = leadership.slot(of: target),
      memberships.latest.voters.contains(target), leadership.transfer?.target != target
    else { return }
    state.leadership.transfer = Transfer(
      target: target, deadline: now.advanced(byMilliseconds: configuration.electionTimeout))
    inviteIfCaughtUp(slot, into: &output)
  }

  /// Called whenever the peer has responded, so a lost request to campaign is repeated.
  mutating func inviteIfCaughtUp(_ slot: Int, into output: inout Output) {
    let leadership = state.leadership
    let peer = leadership.peers[slot]
    guard leadership.transfer?.target == peer.id, peer.match == log.lastIndex else { return }
    invite(peer.id, into: &output)
  }

  /// A leader that steps down asks the most advanced voter to campaign, so that the others need not wait for a timeout.
  mutating func inviteSuccessor(into output: inout Output) {
    let leadership = state.leadership
    let voters = memberships.latest.voters.compactMap(leadership.peer)
    guard let successor = voters.max(by: { $0.match < $1.match }) else { return }
    invite(successor.id, into: &output)
  }

  private mutating func invite(_ peer: NodeID, into output: inout Output) {
    state.leadership.hasInvitedSuccessor = true
    output.sendNow.append(message(to: peer, .timeoutNow))
  }

  /// The leader asks this member to replace it.
  mutating func succeed(_ leader: NodeID, at now: Instant, into output: inout Output) {
    guard !state.isLeader, mayCampaign else { return }
    campaign(isTransfer: true, at: now, into: &output)
  }
}
