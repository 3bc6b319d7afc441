import Primitives
import Raft
import StateMachine

// Membership changes: checked against the state, then sent through the log one at a time (thesis §4.1).
//
// A new voter appears in the list of members at once, as in etcd. Raft counts its vote only after it has caught up
// (thesis §4.2.1); until then it is a learner there. So no commit waits for a member that has not been started, and
// adding one does not endanger the quorum.

extension MemberCore {
  /// Starts the change that has waited longest, if no other one is under way. Only for a leader that is ready.
  mutating func changeMembers(_ machine: borrowing StateMachine, at now: MonotonicTime) {
    defer { admitCaughtUp(machine.cluster, at: now) }
    while let proposal = memberChanges.first {
      // All earlier changes must be applied before the next one can be checked.
      guard raft.isSettled, applied.index >= lastMemberChange else { return }
      memberChanges.removeFirst()
      if case .forwarded(_, let term) = proposal.source, term != raft.term { continue }
      guard case .member(let change) = proposal.commands[0] else { preconditionFailure("no change of members") }
      start(change, proposal, machine, at: now)
    }
  }

  private mutating func start(
    _ change: MemberChange, _ proposal: Proposal, _ machine: borrowing StateMachine, at now: MonotonicTime
  ) {
    if let refusal = strictRefusal(of: change, machine.cluster) { return refuse(proposal, .membership(refusal)) }
    let target = machine.cluster.refusal(of: change) == nil ? raft.membership.after(change) : nil
    var batch = CommandBatch(clock: clock.read(at: now), commands: proposal.commands)
    var part = Flight.Part(source: proposal.source, commandCount: 1, deadline: proposal.deadline)
    if case .forwarded(let origin, _) = proposal.source {
      batch.origins = [ForwardedPart(origin: origin, commandCount: 1)]
      part.source = nil
    }
    // A change that the state refuses, or that changes no vote, goes through the log like any other command.
    let event = target.map { Event.proposeMembership(target: $0, command: batch.encoded()) }
    output.raft.accepted = nil
    step(event ?? .propose([batch.encoded()]), at: now)
    guard let (index, term) = output.raft.accepted else {
      return isLeader ? refuse(proposal, .membership(.unhealthy)) : enqueue(proposal)
    }
    lastMemberChange = index
    noteFlight(at: index, Flight(term: term, batch: batch, parts: [part]), at: now)
  }

  // MARK: Checks that protect the quorum

  private func strictRefusal(of change: MemberChange, _ cluster: ClusterState) -> ReconfigurationRefusal? {
    if case .promote(let id) = change, raft.membership.isLearner(id), !isCaughtUp(id) { return .learnerNotReady }
    guard settings.checksReconfiguration else { return nil }
    let reachable = Set(raft.progress.filter(\.isActive).map(\.id))
    return cluster.strictRefusal(of: change, own: memberID, reachable: reachable)
  }

  /// Makes a member a voter in Raft if it is listed as one and has caught up.
  private mutating func admitCaughtUp(_ cluster: ClusterState, at now: MonotonicTime) {
    guard !raft.membership.learners.isEmpty, raft.isSettled, applied.index >= lastMemberChange else { return }
    let voter = raft.membership.learners.first { cluster.member($0)?.isLearner == false && isCaughtUp($0) }
    guard let voter, let target = raft.membership.after(.promote(id: voter)) else { return }
    output.raft.accepted = nil
    step(.proposeMembership(target: target, command: []), at: now)
    if let (index, _) = output.raft.accepted { lastMemberChange = index }
  }

  private func isCaughtUp(_ learner: NodeID) -> Bool {
    guard let progress = raft.progress.first(where: { $0.id == learner }) else { return false }
    return progress.isActive && ClusterState.isReadyToVote(learnerMatch: progress.match, leaderMatch: raft.lastIndex)
  }

  /// The first learner that may be promoted automatically.
  func promotableLearner(in cluster: ClusterState) -> NodeID? {
    guard settings.promotesLearners, isReady else { return nil }
    return raft.membership.learners.first { cluster.member($0)?.isLearner == true && isCaughtUp($0) }
  }

  // MARK: Leadership transfer (thesis §3.10)

  mutating func transferLeadership(to target: NodeID, _ ticket: Ticket, at now: MonotonicTime) {
    guard isLeader else { return output.answers.append((ticket, .failure(.notLeader))) }
    guard raft.membership.voters.contains(target) else {
      return output.answers.append((ticket, .failure(.badLeaderTransferee)))
    }
    guard target != memberID else { return output.answers.append((ticket, .success([]))) }
    if let transfer { output.answers.append((transfer.ticket, .failure(.timedOut))) }
    let deadline = now.advanced(byMilliseconds: 3 * settings.electionTimeoutMilliseconds)
    transfer = (target, ticket, deadline)
    step(.transferLeadership(to: target), at: now)
  }

  /// Transfers the leadership to the most advanced voter. Succeeds at once if there is none, or if this member does not
  /// lead.
  mutating func handOver(_ ticket: Ticket, at now: MonotonicTime) {
    guard isLeader, let successor = mostAdvancedVoter else {
      return output.answers.append((ticket, .success([])))
    }
    transferLeadership(to: successor.id, ticket, at: now)
  }

  mutating func settleTransfer(at now: MonotonicTime) {
    guard let current = transfer else { return }
    if raft.leader == current.target {
      output.answers.append((current.ticket, .success([])))
    } else if now >= current.deadline || isLeader && raft.transferTarget == nil {
      // The target has not taken over in time, or is unable to.
      output.answers.append((current.ticket, .failure(.timedOut)))
    } else {
      return
    }
    transfer = nil
  }
}

extension RaftCore {
  /// Whether a leader could start a membership change now.
  fileprivate var isSettled: Bool {
    transferTarget == nil && hasCommittedInTerm && !membership.isJoint && membership == committedMembership
  }
}

extension Membership {
  /// The membership after a change that the state permits; nil if the change affects no vote.
  func after(_ change: MemberChange) -> Membership? {
    switch change {
    case .add(let member): Membership(voters: voters, learners: learners + [member.id])
    case .remove(let id):
      Membership(voters: voters.filter { $0 != id }, learners: learners.filter { $0 != id })
    case .promote(let id):
      Membership(voters: voters + [id], learners: learners.filter { $0 != id })
    case .update, .publish: nil
    }
  }
}
