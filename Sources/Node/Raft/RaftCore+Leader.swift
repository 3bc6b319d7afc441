// A leader's own actions: start a term, send heartbeats, check the quorum, accept proposals, commit.

extension RaftCore {
  /// Starts to lead after a won election. The first entry of the term is empty; committing it commits all earlier ones
  /// (thesis §3.6.2).
  mutating func becomeLeader(isUnheard: Bool, at now: Instant, into output: inout Output) {
    state = .leader(
      Leadership(
        firstIndex: log.lastIndex + 1, isUnheard: isUnheard, peers: [],
        heartbeatDeadline: now.advanced(byMilliseconds: configuration.heartbeatInterval),
        quorumDeadline: now.advanced(byMilliseconds: configuration.electionTimeout)))
    reconcilePeers(next: log.lastIndex + 1)
    appendOwn(.empty, into: &output)
    replicateToAll(.entries, into: &output)
  }

  mutating func leaderTick(at now: Instant, into output: inout Output) {
    if now >= state.leadership.quorumDeadline {
      let isHeard = countHeard()
      guard isHeard || !configuration.checkQuorum else {
        becomeFollower(term: term, leader: nil, at: now, into: &output)
        return
      }
      state.leadership.quorumDeadline = now.advanced(byMilliseconds: configuration.electionTimeout)
    }
    if let transfer = state.leadership.transfer, now >= transfer.deadline { state.leadership.transfer = nil }
    if now >= state.leadership.heartbeatDeadline {
      let isLate = now > state.leadership.heartbeatDeadline.advanced(byMilliseconds: configuration.heartbeatInterval)
      if isLate { lateHeartbeats += state.leadership.peers.count }
      state.leadership.heartbeatDeadline = now.advanced(byMilliseconds: configuration.heartbeatInterval)
      if configuration.leaseReads { state.leadership.reads.round += 1 }
      broadcastHeartbeat(at: now, into: &output)
    }
  }

  /// Whether the peers heard since the last call are a quorum, together with this member (thesis §6.2). Starts a new
  /// count.
  private mutating func countHeard() -> Bool {
    let leadership = state.leadership
    for slot in leadership.peers.indices { state.leadership.peers[slot].startCount() }
    return memberships.latest.hasQuorum { id in
      id == configuration.id || leadership.peer(id)?.isActive == true
    }
  }

  /// Appends all payloads or none.
  mutating func propose(_ payloads: [[UInt8]], into output: inout Output) {
    output.accepted = nil
    guard state.isLeader, transferTarget == nil, !payloads.isEmpty else { return }
    if log.backlogBytes > 0 {
      let bytes = payloads.reduce(0) { $0 + $1.count + Entry.overheadBytes }
      guard log.backlogBytes + bytes <= configuration.maxBacklogBytes else { return }
    }
    output.accepted = (log.lastIndex + 1, term)
    for payload in payloads { appendOwn(.command(payload), into: &output) }
    replicateToAll(.entries, into: &output)
  }

  mutating func appendOwn(_ payload: Entry.Payload, into output: inout Output) {
    let entry = Entry(index: log.lastIndex + 1, term: term, payload: payload)
    log.append(entry)
    output.persist.entries.append(entry)
    if memberships.append(entry) {
      refreshStanding()
      reconcilePeers(next: entry.index)
    }
  }

  /// Commits the entries that are durable on a quorum, where this member's own disk counts as one. Only an entry of the
  /// current term is committed by counting; all entries before it are committed with it (thesis §3.6.2).
  mutating func advanceCommit(at now: Instant, into output: inout Output) {
    guard state.isLeader else { return }
    let index = quorumIndex(ownIndex: log.durableIndex)
    let old = log.commitIndex
    guard log.term(at: index) == term, commit(through: index) else { return }
    answerReadsAfterFirstCommit(at: now, into: &output)
    replicateToAll(.commit, into: &output)
    // Either a membership has been committed, or this leader has learned which one is committed.
    let news = max(memberships.latestIndex, state.leadership.firstIndex)
    if old < news { followCommittedMembership(at: now, into: &output) }
  }

  /// The highest index that is durable on a quorum, if this member's log is durable up to `ownIndex`.
  func quorumIndex(ownIndex: LogIndex) -> LogIndex {
    if standing.isSoleQuorum { return ownIndex }
    guard case .leader(let leadership) = state else { return 0 }
    return memberships.latest.quorumIndex { id in
      id == configuration.id ? ownIndex : leadership.match(of: id)
    }
  }
}
