// Campaigns (thesis §3.4) with pre-vote (§9.6).

extension RaftCore {
  /// The election deadline has passed without a leader.
  mutating func startElection(at now: Instant, into output: inout Output) {
    if configuration.preVote, !standing.isSoleQuorum {
      preCampaign(at: now, into: &output)
    } else {
      campaign(at: now, into: &output)
    }
  }

  /// Asks whether a campaign would succeed, in a term that this member has not entered. The request depends on nothing
  /// durable, so it may leave at once.
  private mutating func preCampaign(at now: Instant, into output: inout Output) {
    refuseReads(into: &output)
    state = .preCandidate(Ballot(candidate: configuration.id))
    resetElectionDeadline(now)
    let request = VoteRequest(isPreVote: true, last: log.last)
    for voter in otherVoters {
      output.sendNow.append(
        Message(from: configuration.id, to: voter, term: term + 1, body: .voteRequest(request)))
    }
  }

  /// Enters a new term and asks for votes; `isTransfer` if the leader has requested the campaign (thesis §3.10).
  ///
  /// The requests wait until the term, the member's own vote and the whole log are durable. So no response arrives
  /// before the own vote counts, and a member that lost the end of its log in a crash cannot collect votes that were
  /// granted for that log. A member that is a quorum by itself leads before the term is durable, but sends nothing
  /// until then.
  mutating func campaign(isTransfer: Bool = false, at now: Instant, into output: inout Output) {
    refuseReads(into: &output)
    term += 1
    vote = configuration.id
    state = .candidate(Ballot(candidate: configuration.id))
    resetElectionDeadline(now)
    if standing.isSoleQuorum {
      becomeLeader(isUnheard: true, at: now, into: &output)
      return
    }
    let request = VoteRequest(isPreVote: false, last: log.last, isTransfer: isTransfer)
    for voter in otherVoters { hold(message(to: voter, .voteRequest(request)), entry: log.last, into: &output) }
  }

  /// The other voters, ascending, so that equal members produce equal outputs.
  private var otherVoters: [NodeID] {
    let membership = memberships.latest
    return membership.members.filter { $0 != configuration.id && membership.isVoter($0) }
  }
}
