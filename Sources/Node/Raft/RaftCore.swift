import Primitives

/// One member of a Raft group as a pure value. It receives events with the time, and its output says what to write,
/// send and apply. It uses no clock, disk, network or thread, and its random numbers come from a seed. (In all comments
/// here, "the thesis" is Diego Ongaro, "Consensus: Bridging Theory and Practice", 2014.)
///
/// The disk is an asynchronous peer: its completion arrives as `.persisted` and counts as this member's own
/// acknowledgement. Writes must become durable in the order in which they were handed out; after a crash, some prefix
/// of them remains.
package struct RaftCore: Sendable {
  package let configuration: Configuration
  var memberships: MembershipHistory
  var standing: VotingStatus
  package internal(set) var term: Term
  /// The candidate that has this member's vote in this term; 0 if there is none.
  var vote: NodeID
  var log: RaftLog
  var state: RoleState
  /// Time at which a member that does not lead starts an election.
  var electionDeadline: Instant
  var generator: SeededGenerator
  /// Set by the shell if this member should not lead. It then never campaigns.
  package var abstains = false
  /// Number of heartbeats that were sent more than two intervals after the previous ones, counted per peer.
  package internal(set) var lateHeartbeats = 0
  /// This member helps to elect no log that is older than this entry: see `assumeForgotten`.
  var oldestElectable = EntryID(index: 0, term: 0)
  /// See `acknowledged(by:)`.
  var formerAcknowledgements: [NodeID: EntryID] = [:]
  /// The hard state that was handed out last.
  private var recorded: HardState

  /// Restores a member from its disk.
  /// - `membership` is the one at the log's base, after entry `snapshotIndex`. It is empty for a member that has not
  ///   joined yet.
  /// - `log.entries` start at `snapshotIndex + 1`, and all of them are durable.
  /// - `applied` is the last entry that the state machine has applied; by default the snapshot's index. Later committed
  ///   entries are handed out again.
  package init(
    configuration: Configuration, membership: Membership, recovered: HardState,
    log: (snapshotIndex: LogIndex, snapshotTerm: Term, entries: [Entry]), applied: LogIndex? = nil, now: Instant
  ) {
    self.configuration = configuration.checkedBounds()
    self.log = RaftLog(
      base: EntryID(index: log.snapshotIndex, term: log.snapshotTerm), entries: log.entries, commit: recovered.commit,
      applied: applied ?? log.snapshotIndex)
    precondition(
      recovered.term >= self.log.last.term,
      "the log reaches term \(self.log.last.term) but the recorded term is \(recovered.term): the vote is lost")
    if let fault = membership.fault { preconditionFailure("the recovered membership has \(fault)") }
    memberships = MembershipHistory(base: membership)
    for entry in log.entries { _ = memberships.append(entry) }
    standing = VotingStatus(of: configuration.id, in: memberships, commit: self.log.commitIndex)
    term = recovered.term
    vote = recovered.vote
    recorded = recovered
    // This member may have helped to grant a lease before its restart, so it has to respect that lease.
    state = .follower(Following(contact: configuration.leaseReads ? now : nil))
    generator = SeededGenerator(seed: configuration.seed ^ (configuration.id &* 0x9e37_79b9_7f4a_7c15))
    electionDeadline = now
    resetElectionDeadline(now)
  }

  // MARK: Step

  package mutating func step(_ event: Event, at now: Instant, into output: inout Output) {
    // A member without peers campaigns as soon as its deadline has passed.
    if standing.isAlone, !state.isLeader, now >= electionDeadline { campaign(at: now, into: &output) }
    switch event {
    case .tick: tick(at: now, into: &output)
    case .received(let message): receive(message, at: now, into: &output)
    case .propose(let payloads): propose(payloads, into: &output)
    case .proposeMembership(let target, let command): propose(target, command, at: now, into: &output)
    case .transferLeadership(let target): transfer(to: target, at: now, into: &output)
    case .snapshotSent(let peer, let index): finishSnapshot(to: peer, index: index)
    case .snapshotFailed(let peer): finishSnapshot(to: peer, index: nil)
    case .unreachable(let peer): noteUnreachable(peer)
    case .readIndex(let context): readIndex(context, at: now, into: &output)
    case .persisted(let index, let term): notePersisted(EntryID(index: index, term: term), at: now, into: &output)
    case .applied(let index):
      log.markApplied(index)
      if standing.isAlone { compact(through: index) }
    case .compact(let index): compact(through: index)
    }
    log.deliver(into: &output.commit)
    recordHardState(into: &output)
  }

  private mutating func tick(at now: Instant, into output: inout Output) {
    if state.isLeader {
      leaderTick(at: now, into: &output)
    } else if now >= electionDeadline {
      if mayCampaign {
        startElection(at: now, into: &output)
      } else {
        // This member may not campaign. It only stops following a silent leader.
        becomeFollower(term: term, leader: nil, at: now, into: &output)
        electionDeadline = .never
      }
    }
  }

  private mutating func notePersisted(_ entry: EntryID, at now: Instant, into output: inout Output) {
    guard log.markDurable(entry), state.isLeader else { return }
    if state.leadership.isUnheard, log.durableIndex >= state.leadership.firstIndex {
      state.leadership.isUnheard = false
      replicateToAll(.entries, into: &output)
    }
    advanceCommit(at: now, into: &output)
  }

  private mutating func compact(through index: LogIndex) {
    log.compact(through: index)
    memberships.compact(through: index)
  }

  /// Hands out the hard state. A changed term or vote is written at once. A new commit index is written only together
  /// with entries, which are synced anyway. Delivered entries were already durable, as `HardState.commit` requires. A
  /// restart of the log always includes the hard state, so that there is a write to wait for.
  private mutating func recordHardState(into output: inout Output) {
    let isChanged = term != recorded.term || vote != recorded.vote
    let rides = !output.persist.entries.isEmpty && log.deliveredIndex > recorded.commit
    let restarts = output.restore != nil && output.persist.hardState == nil
    guard isChanged || rides || restarts else { return }
    recorded = HardState(term: term, vote: vote, commit: log.deliveredIndex)
    output.persist.hardState = recorded
  }

  // MARK: Shared by all roles

  var mayCampaign: Bool { standing.mayCampaign && !abstains && !log.last.isOlder(than: oldestElectable) }

  /// A random time between one and two election timeouts from now, so that members rarely campaign at the same time
  /// (thesis §3.4).
  mutating func resetElectionDeadline(_ now: Instant) {
    if leader == nil, !mayCampaign {
      electionDeadline = .never
      return
    }
    if leader == nil, standing.isSoleCandidate {
      electionDeadline = now
      return
    }
    let extra = Int64.random(in: 0..<configuration.electionTimeout, using: &generator)
    electionDeadline = now.advanced(byMilliseconds: configuration.electionTimeout + extra)
  }

  /// Enters `newTerm`, or remains in it, without leading. `leader` is nil if it is not known.
  mutating func becomeFollower(term newTerm: Term, leader: NodeID?, at now: Instant, into output: inout Output) {
    if newTerm == term, leader != nil, case .follower(var following) = state, following.leader == leader {
      following.contact = now
      state = .follower(following)
      resetElectionDeadline(now)
      return
    }
    refuseReads(into: &output)
    keepAcknowledgements()
    if newTerm > term {
      term = newTerm
      vote = 0
    }
    // A follower that only learns of a new term keeps its election deadline. Only a leader or a granted vote extends
    // it.
    let wasFollower = state.isFollower
    state = .follower(Following(leader: leader, contact: leader == nil ? state.contact : now))
    if leader != nil || !wasFollower { resetElectionDeadline(now) }
  }

  /// Advances the commit index. Returns false if it has not changed.
  mutating func commit(through index: LogIndex) -> Bool {
    let old = log.commitIndex
    guard log.commit(through: index) else { return false }
    if memberships.hasChange(behind: old, through: index) { refreshStanding() }
    return true
  }

  /// Call it after the latest membership has changed or has been committed.
  mutating func refreshStanding() {
    standing = VotingStatus(of: configuration.id, in: memberships, commit: log.commitIndex)
  }

  func message(to peer: NodeID, _ body: Message.Body) -> Message {
    Message(from: configuration.id, to: peer, term: term, body: body)
  }

  /// Holds a message back until this term and vote are durable, and also `entry` if it is given.
  func hold(_ message: Message, entry: EntryID?, into output: inout Output) {
    let entry = entry.flatMap { $0.index == 0 ? nil : $0 }
    output.sendAfterPersist.append(
      HeldMessage(message: message, waitsFor: Durability(term: term, vote: vote, entry: entry)))
  }
}
