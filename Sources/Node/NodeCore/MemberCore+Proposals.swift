import PeerProtocol
import Primitives
import Raft
import StateMachine

// The way of a caller's commands into the log, on this member or through the leader.

extension MemberCore {
  func proposal(of commands: [Command], bytes: Int, ticket: Ticket, at now: MonotonicTime) -> Proposal {
    Proposal(
      commands: commands, bytes: bytes, source: .local(ticket),
      deadline: now.advanced(byMilliseconds: settings.requestTimeoutMilliseconds))
  }

  mutating func enqueue(_ proposal: consuming Proposal) {
    if proposal.changesMembers { memberChanges.append(proposal) } else { waiting.append(proposal) }
  }

  /// The destination of proposals. They wait while a leadership starts or is being transferred.
  private var route: Route {
    if raft.transferTarget != nil { return .wait }
    if isLeader { return clock.isRunning ? .append : .wait }
    return raft.leader.map { .forward(to: $0) } ?? .wait
  }

  private enum Route { case append, forward(to: NodeID), wait }

  mutating func propose(at now: MonotonicTime, _ load: StoreLoad) {
    // Reset the delay. It is restored below only if the proposals continue to wait.
    var gathering = gathering
    self.gathering = ProposalBatching()
    switch route {
    case .wait: return
    case .forward(let leader):
      waiting += deferred
      deferred = []
      forward(takeWaiting(), to: leader, at: now)
      let changes = memberChanges
      memberChanges = []
      // The leader expects each of them alone.
      for proposal in changes { forward([proposal], to: leader, at: now) }
    case .append:
      if load.isFull {
        // The proposals wait for the engine, and the shell's limit refuses new ones. If the disk is full, that may take
        // long, so refuse them.
        if load.isBlocked {
          waiting += deferred
          deferred = []
          for proposal in takeWaiting() { refuse(proposal, .tooManyRequests) }
        }
        return
      }
      let open = openCalls
      if gathering.goesOn(waiting, openEntries: open.entries, openCallers: open.callers, at: now) {
        self.gathering = gathering
      } else {
        appendWaiting(at: now)
      }
      appendDeferred(at: now)
    }
  }

  private mutating func takeWaiting() -> [Proposal] {
    let proposals = waiting
    waiting = []
    return proposals
  }

  private mutating func appendWaiting(at now: MonotonicTime) {
    guard !waiting.isEmpty else { return }
    let proposals = takeWaiting()
    var start = 0
    while start < proposals.count {
      var end = start
      var bytes = 0
      while end < proposals.count, end == start || bytes + proposals[end].bytes <= Limits.maxEntryBytes {
        bytes += proposals[end].bytes
        end += 1
      }
      append(proposals[start..<end], at: now)
      start = end
    }
  }

  mutating func append(_ proposals: ArraySlice<Proposal>, at now: MonotonicTime) {
    var batch = CommandBatch(clock: clock.read(at: now), commands: [])
    var parts: [Flight.Part] = []
    parts.reserveCapacity(proposals.count)
    batch.commands.reserveCapacity(proposals.reduce(0) { $0 + $1.commands.count })
    // Forwarded proposals come first. The entry lists their origins, and their results are found by counting commands.
    for proposal in proposals {
      guard case .forwarded(let origin, let term) = proposal.source, term == raft.term else { continue }
      batch.origins.append(ForwardedPart(origin: origin, commandCount: proposal.commands.count))
      batch.commands.append(contentsOf: proposal.commands)
      parts.append(Flight.Part(source: nil, commandCount: proposal.commands.count, deadline: proposal.deadline))
    }
    for proposal in proposals {
      if case .forwarded = proposal.source { continue }
      batch.commands.append(contentsOf: proposal.commands)
      parts.append(
        Flight.Part(source: proposal.source, commandCount: proposal.commands.count, deadline: proposal.deadline))
    }
    guard !batch.commands.isEmpty else { return }
    let bytes = batch.encoded(approximateBytes: proposals.reduce(0) { $0 + $1.bytes })
    // Several proposals together are much smaller than the largest record of the log.
    guard bytes.count <= Limits.maxWALRecordBytes else {
      for proposal in proposals { refuse(proposal, .requestTooLarge) }
      return
    }
    if submit(batch, bytes, parts, at: now) { return }
    for proposal in proposals {
      // The leadership may have ended in this turn. The proposals then wait for the next leader.
      if isLeader { refuse(proposal, .tooManyRequests) } else { enqueue(proposal) }
    }
  }

  /// - Parameter bytes: the encoded batch.
  mutating func submit(
    _ batch: CommandBatch, _ bytes: [UInt8], _ parts: [Flight.Part], at now: MonotonicTime
  ) -> Bool {
    output.raft.accepted = nil
    step(.propose([bytes]), at: now)
    guard let (index, term) = output.raft.accepted else { return false }
    noteFlight(at: index, Flight(term: term, batch: batch, parts: parts), at: now)
    return true
  }

  mutating func noteFlight(at index: LogIndex, _ flight: Flight, at now: MonotonicTime) {
    inFlight[index] = flight
    inFlightCount += flight.callerCount
    chores.lastStampAt = now
  }

  /// Fails a proposal that was not applied and never will be.
  mutating func refuse(_ proposal: Proposal, _ error: ProposalError) {
    switch proposal.source {
    case .local(let ticket): output.answers.append((ticket, .failure(error)))
    case .forwarded(let origin, _):
      output.messages.append(
        (origin.memberID, .forwardRefused(sequence: origin.sequence, reason: ForwardRefusal(error))))
    case .upkeep(let kind): finish(kind)
    }
  }

  // MARK: Forwarding to the leader

  private mutating func forward(_ proposals: [Proposal], to leader: NodeID, at now: MonotonicTime) {
    // Proposals are forwarded only once. The members that have sent the others send them to the next leader themselves.
    var own = proposals.filter { if case .forwarded = $0.source { false } else { true } }
    // The connection would drop such a proposal, and its caller would wait until the deadline.
    own.removeAll { proposal in
      guard proposal.exceedsLogRecord else { return false }
      refuse(proposal, .requestTooLarge)
      return true
    }
    for group in ForwardTable.groups(of: own) {
      let sequence = forwards.add(group, term: raft.term, at: now)
      send(sequence, group, to: leader)
    }
  }

  private mutating func send(_ sequence: UInt64, _ group: [Proposal], to leader: NodeID) {
    let forwarded = ForwardedProposal(
      origin: forwards.origin(sequence, member: memberID), term: raft.term, commands: group.flatMap(\.commands))
    output.messages.append((leader, .forward(forwarded)))
  }

  mutating func resendForwards(at now: MonotonicTime) {
    guard !isLeader, let leader = raft.leader else { return }
    let moment = now.advanced(byMilliseconds: -UpkeepSchedule.resendMilliseconds)
    for (sequence, group) in forwards.due(term: raft.term, sentBefore: moment, now: now) {
      send(sequence, group, to: leader)
    }
  }

  mutating func receive(_ forwarded: ForwardedProposal, at now: MonotonicTime) {
    // The proposal is of another term: the sender learns the result from the log.
    guard forwarded.term == raft.term, isLeader else { return }
    intake.begin(term: raft.term)
    guard intake.takes(forwarded.origin) else { return }
    pace.noteCaller(at: now)
    let bytes = forwarded.commands.reduce(0) { $0 + $1.approximateBytes }
    enqueue(
      Proposal(
        commands: forwarded.commands, bytes: bytes, source: .forwarded(forwarded.origin, term: forwarded.term),
        deadline: now.advanced(byMilliseconds: settings.requestTimeoutMilliseconds)))
  }

  mutating func receiveRefusal(of sequence: UInt64, _ reason: ForwardRefusal) {
    for proposal in forwards.take(sequence) {
      // The current leader may accept the proposal.
      if reason == .notLeader { enqueue(proposal) } else { refuse(proposal, reason.error) }
    }
  }

  // MARK: Timeouts and changes of leader

  /// Call it when an entry of `term` has been applied. Proposals of earlier terms that have not been applied are lost,
  /// so they are proposed again. Other members repeat their own proposals themselves.
  mutating func loseBefore(_ term: Term) {
    for index in inFlight.keys.filter({ inFlight[$0]!.term < term }).sorted() {
      lose(inFlight.removeValue(forKey: index)!)
    }
    for proposal in forwards.takeLost(before: term) { enqueue(proposal) }
    waiting.removeAll { $0.isForwarded(before: term) }
    memberChanges.removeAll { $0.isForwarded(before: term) }
  }

  mutating func lose(_ flight: Flight) {
    inFlightCount -= flight.callerCount
    var start = 0
    for part in flight.parts {
      let commands = flight.batch.commands[start..<start + part.commandCount]
      start += part.commandCount
      switch part.source {
      case .local?:
        let bytes = commands.reduce(0) { $0 + $1.approximateBytes }
        enqueue(Proposal(commands: Array(commands), bytes: bytes, source: part.source!, deadline: part.deadline))
      case .upkeep(let kind)?: finish(kind)
      case .forwarded?, nil: break
      }
    }
  }

  mutating func timeOutProposals(at now: MonotonicTime) {
    for proposal in waiting where proposal.deadline <= now { timeOut(proposal) }
    waiting.removeAll { $0.deadline <= now }
    // Background work that has given way to callers is not late.
    for place in deferred.indices where isBackgroundStopped && !isStoreFull {
      deferred[place].deadline = now.advanced(byMilliseconds: settings.requestTimeoutMilliseconds)
    }
    for proposal in deferred where proposal.deadline <= now { timeOut(proposal) }
    deferred.removeAll { $0.deadline <= now }
    for proposal in memberChanges where proposal.deadline <= now { timeOut(proposal) }
    memberChanges.removeAll { $0.deadline <= now }
    for proposal in forwards.takeExpired(at: now) { timeOut(proposal) }
    for index in inFlight.keys {
      for position in inFlight[index]!.parts.indices where inFlight[index]!.parts[position].deadline <= now {
        // The commands may still be committed, but the caller stops waiting.
        guard case .local(let ticket)? = inFlight[index]!.parts[position].source else { continue }
        inFlight[index]!.parts[position].source = nil
        output.answers.append((ticket, .failure(.timedOut)))
      }
    }
  }

  private mutating func timeOut(_ proposal: Proposal) { refuse(proposal, .timedOut) }
}

extension Proposal {
  /// Only proposals that are too large to share an entry are encoded for this.
  fileprivate var exceedsLogRecord: Bool {
    guard bytes > Limits.maxEntryBytes else { return false }
    let batch = CommandBatch(clock: .zero, commands: commands)
    return batch.encoded(approximateBytes: bytes).count > Limits.maxWALRecordBytes
  }

  fileprivate func isForwarded(before term: UInt64) -> Bool {
    if case .forwarded(_, let sent) = source { sent < term } else { false }
  }
}

extension ForwardRefusal {
  init(_ error: ProposalError) {
    switch error {
    case .tooManyRequests: self = .tooManyRequests
    case .requestTooLarge: self = .requestTooLarge
    case .noSpace: self = .noSpace
    case .membership(.notEnoughStartedMembers): self = .notEnoughStartedMembers
    case .membership(.unhealthy): self = .unhealthy
    case .membership(.learnerNotReady): self = .learnerNotReady
    case .corrupt: self = .corrupt
    case .timedOut, .timedOutByLeaderFailure: self = .timedOut
    case .noLeader, .notLeader, .badLeaderTransferee, .stopped: self = .notLeader
    }
  }

  var error: ProposalError {
    switch self {
    case .notLeader: .notLeader
    case .tooManyRequests: .tooManyRequests
    case .requestTooLarge: .requestTooLarge
    case .noSpace: .noSpace
    case .notEnoughStartedMembers: .membership(.notEnoughStartedMembers)
    case .unhealthy: .membership(.unhealthy)
    case .learnerNotReady: .membership(.learnerNotReady)
    case .corrupt: .corrupt
    case .timedOut: .timedOut
    }
  }
}
