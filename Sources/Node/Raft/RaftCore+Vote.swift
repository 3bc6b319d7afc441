// RequestVote and its response (thesis §3.4, §3.6.1), and the same for pre-votes (§9.6).
//
// A member answers every request, even if it is not a voter by its own log (§4.1). The candidate asks the voters of its
// own, newer log, and a learner may not have received the entry that makes it a voter.

extension RaftCore {
  mutating func handle(_ request: VoteRequest, _ asked: Message, at now: Instant, into output: inout Output) {
    if request.isPreVote {
      answerPreVote(request, asked, at: now, into: &output)
    } else {
      answerVote(request, asked, at: now, into: &output)
    }
  }

  /// Answers without changing any state. A grant repeats the requested term; a refusal contains the current one.
  private func answerPreVote(_ request: VoteRequest, _ asked: Message, at now: Instant, into output: inout Output) {
    let isGranted = asked.term > term && !hearsLeader(at: now) && isElectable(request.last)
    output.sendNow.append(
      Message(
        from: configuration.id, to: asked.from, term: isGranted ? asked.term : term,
        body: .voteResponse(VoteResponse(isPreVote: true, isGranted: isGranted))))
  }

  /// Grants one vote per term, to a candidate whose log is at least as new. The response leaves when the vote is
  /// durable.
  private mutating func answerVote(
    _ request: VoteRequest, _ asked: Message, at now: Instant, into output: inout Output
  ) {
    let mayVote = vote == asked.from || (vote == 0 && leader == nil)
    let isGranted = mayVote && isElectable(request.last)
    let answer = message(to: asked.from, .voteResponse(VoteResponse(isPreVote: false, isGranted: isGranted)))
    guard isGranted else {
      output.sendNow.append(answer)
      return
    }
    vote = asked.from
    resetElectionDeadline(now)
    hold(answer, entry: nil, into: &output)
  }

  /// Whether a candidate whose log ends with `last` may receive this member's vote (thesis §3.6.1).
  private func isElectable(_ last: EntryID) -> Bool {
    !last.isOlder(than: log.last) && !last.isOlder(than: oldestElectable)
  }

  mutating func handle(_ response: VoteResponse, _ answered: Message, at now: Instant, into output: inout Output) {
    let membership = memberships.latest
    switch state {
    case .preCandidate(var ballot) where response.isPreVote:
      if response.isGranted, answered.term != term + 1 { return }
      ballot.record(answered.from, isGranted: response.isGranted)
      state = .preCandidate(ballot)
      switch ballot.outcome(in: membership) {
      case .won: campaign(at: now, into: &output)
      case .lost: becomeFollower(term: term, leader: nil, at: now, into: &output)
      case .open: break
      }
    case .candidate(var ballot) where !response.isPreVote:
      ballot.record(answered.from, isGranted: response.isGranted)
      state = .candidate(ballot)
      switch ballot.outcome(in: membership) {
      case .won: becomeLeader(isUnheard: false, at: now, into: &output)
      case .lost: becomeFollower(term: term, leader: nil, at: now, into: &output)
      case .open: break
      }
    case .follower, .preCandidate, .candidate, .leader:
      break
    }
  }

  /// Whether this member has heard from a leader of this term within the shortest election timeout. It must then not
  /// help to elect another one (thesis §4.2.3). A leader that checks its quorum counts as such a leader itself. With
  /// leases, it does not matter whether a later term has been seen since.
  func hearsLeader(at now: Instant) -> Bool {
    switch state {
    case .follower(let following):
      guard following.leader != nil || configuration.leaseReads, let contact = following.contact else { return false }
      return now < contact.advanced(byMilliseconds: configuration.electionTimeout)
    case .preCandidate, .candidate:
      return false
    case .leader:
      return configuration.checkQuorum
    }
  }
}
