import DequeModule

// Linearizable reads without writing to the log (thesis §6.4): record the commit index, confirm with a round of
// heartbeats that there is no later leader, and wait until the index is applied. Only one round is under way at a time;
// reads that arrive meanwhile share the next one. A follower's request counts as its response to the round. With
// leases, a leader that has recently heard a quorum needs no round (§6.4.1).

/// The origin of a read request.
enum Reader: Hashable, Sendable {
  case local(context: UInt64)
  case follower(NodeID, context: UInt64)
}

struct ReadQueue: Sendable {
  /// Reads that arrived before the leader has committed an entry of its term. Until then it does not know the commit
  /// index.
  var beforeFirstCommit: [Reader] = []
  /// Reads that will share the next round.
  var waiting: [(reader: Reader, index: LogIndex)] = []
  /// Reads that wait for responses to `awaitedRound` or a later one.
  var inFlight: [(reader: Reader, index: LogIndex)] = []
  var awaitedRound: UInt64 = 0
  /// Number of the latest round of heartbeats.
  var round: UInt64 = 0
  /// Start times of the rounds that may count for a lease, oldest first.
  private var starts: Deque<(round: UInt64, at: Instant)> = []

  var readers: [Reader] { inFlight.map(\.reader) + waiting.map(\.reader) + beforeFirstCommit }

  /// Starts a round for the waiting reads. Returns false if there are none, or a round is under way.
  mutating func startRound() -> Bool {
    guard inFlight.isEmpty, !waiting.isEmpty else { return false }
    swap(&inFlight, &waiting)
    round += 1
    awaitedRound = round
    return true
  }

  /// Records that the current round is being sent. Drops rounds that are too old for a lease.
  mutating func noteStart(at now: Instant, lease: Int64) {
    while let first = starts.first, first.at.advanced(byMilliseconds: lease) <= now { starts.removeFirst() }
    if starts.last?.round != round { starts.append((round, now)) }
  }

  func start(of round: UInt64) -> Instant? { starts.last { $0.round == round }?.at }
}

extension RaftCore {
  mutating func readIndex(_ context: UInt64, at now: Instant, into output: inout Output) {
    if state.isLeader {
      read(.local(context: context), at: now, into: &output)
    } else {
      forwardRead(context, at: now, into: &output)
    }
  }

  /// Handles a follower's request. A repeated request is not queued twice.
  mutating func readIndex(_ context: UInt64, for follower: NodeID, at now: Instant, into output: inout Output) {
    guard case .leader(let leadership) = state else {
      output.sendNow.append(message(to: follower, .readRefused(context: context)))
      return
    }
    let reader = Reader.follower(follower, context: context)
    guard !leadership.reads.readers.contains(reader) else { return }
    read(reader, at: now, into: &output)
  }

  private mutating func read(_ reader: Reader, at now: Instant, into output: inout Output) {
    guard hasCommittedInTerm else {
      state.leadership.reads.beforeFirstCommit.append(reader)
      return
    }
    if standing.isSoleQuorum || isConfirmedByItself(reader) || hasLease(at: now) {
      answer([(reader, log.commitIndex)], into: &output)
      return
    }
    state.leadership.reads.waiting.append((reader, log.commitIndex))
    if state.leadership.reads.startRound() { broadcastHeartbeat(at: now, into: &output) }
  }

  /// Whether the follower's request itself confirms the leader. The follower was in this term when it sent the request,
  /// after its readers had arrived, so the request proves the same as a response to a heartbeat. If the leader and this
  /// follower are a quorum, as with three voters, no round is needed.
  private func isConfirmedByItself(_ reader: Reader) -> Bool {
    guard case .follower(let follower, _) = reader else { return false }
    return memberships.latest.hasQuorum { $0 == configuration.id || $0 == follower }
  }

  /// Call it whenever the commit index has advanced. It has an effect once per term.
  mutating func answerReadsAfterFirstCommit(at now: Instant, into output: inout Output) {
    guard hasCommittedInTerm, !state.leadership.reads.beforeFirstCommit.isEmpty else { return }
    let readers = state.leadership.reads.beforeFirstCommit
    state.leadership.reads.beforeFirstCommit = []
    for reader in readers { read(reader, at: now, into: &output) }
  }

  /// A peer has answered a heartbeat of `round`, so it knew no later leader.
  mutating func confirmReads(by slot: Int, round: UInt64, at now: Instant, into output: inout Output) {
    let start = configuration.leaseReads ? state.leadership.reads.start(of: round) : nil
    state.leadership.peers[slot].confirm(round, sentAt: start)
    settleReads(at: now, into: &output)
  }

  /// Answers the reads of the current round if a quorum has confirmed it.
  mutating func settleReads(at now: Instant, into output: inout Output) {
    let leadership = state.leadership
    guard !leadership.reads.inFlight.isEmpty else { return }
    let isConfirmed = memberships.latest.hasQuorum { id in
      id == configuration.id || (leadership.peer(id)?.confirmedRound ?? 0) >= leadership.reads.awaitedRound
    }
    guard isConfirmed else { return }
    answer(leadership.reads.inFlight, into: &output)
    state.leadership.reads.inFlight = []
    guard state.leadership.reads.startRound() else { return }
    broadcastHeartbeat(at: now, into: &output)
    // A sole voter receives no responses that would complete the round.
    if standing.isSoleQuorum { settleReads(at: now, into: &output) }
  }

  private func answer(_ reads: [(reader: Reader, index: LogIndex)], into output: inout Output) {
    for (reader, index) in reads {
      switch reader {
      case .local(let context): output.readStates.append((context, index))
      case .follower(let follower, let context):
        output.sendNow.append(message(to: follower, .readResponse(context: context, index: index)))
      }
    }
  }

  /// Whether this leader has a lease. A quorum has answered heartbeats that were sent within the lease, and these
  /// members elect no other leader until it ends. That does not hold for a member that this leader has asked to
  /// campaign (thesis §3.10).
  private func hasLease(at now: Instant) -> Bool {
    guard configuration.leaseReads, case .leader(let leadership) = state, !leadership.hasInvitedSuccessor else {
      return false
    }
    return memberships.latest.hasQuorum { id in
      if id == configuration.id { return true }
      guard let sent = leadership.peer(id)?.confirmedRoundSentAt else { return false }
      return now < sent.advanced(byMilliseconds: configuration.lease)
    }
  }
}
