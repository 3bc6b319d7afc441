import Keyspace
import PeerProtocol
import Primitives
import Raft
import StateMachine

// Applies committed entries and answers their callers.

extension MemberCore {
  /// Applies the committed entries of the output in order and collects the answers. Appends their events to `events`.
  /// Returns whether anything except the lease clock and the deadlines of leases has changed.
  package mutating func apply(to machine: inout StateMachine, events: inout [KeyspaceEvent]) -> Bool {
    var hasChanged = false
    var results: [CommandResult] = []
    for entry in output.raft.commit {
      if entry.term > applied.term { loseBefore(entry.term) }
      let flight = inFlight.removeValue(forKey: entry.index)
      let own = flight?.term == entry.term ? flight : nil
      if let flight, own == nil { lose(flight) }
      applied.index = entry.index
      applied.term = entry.term
      if case .membership(let membership, _) = entry.payload {
        machine.applyMembership(membership.encodedBytes)
        output.membersChanged = true
      }
      guard let batch = own?.batch ?? Self.batch(of: entry) else {
        machine.skip(index: entry.index, term: entry.term)
        continue
      }
      applied.stampTerm = entry.term
      results.removeAll(keepingCapacity: true)
      results.reserveCapacity(batch.commands.count)
      let firstEvent = events.count
      machine.apply(batch, index: entry.index, term: entry.term, results: &results, events: &events)
      noteUnits(of: batch, at: entry.index, entry.term, eventCount: events.count - firstEvent)
      for place in batch.commands.indices {
        // Nearly all commands are of the first kinds, and a call copies the command.
        switch batch.commands[place] {
        case .put, .transaction: hasChanged = true
        default: note(batch.commands[place], results, at: place, machine, &hasChanged)
        }
      }
      if !batch.origins.isEmpty { answerOwn(batch.origins, results) }
      if let own { answer(own, results) }
    }
    applied.clock = machine.clock
    noteCheckpoint(of: machine)
    chores.nextExpiryCheck = min(chores.nextExpiryCheck, chores.soonestExpiryCheck)
    return hasChanged
  }

  private mutating func noteCheckpoint(of machine: borrowing StateMachine) {
    guard let latest = machine.latestCheckpoint, latest.index != hashes.own?.index else { return }
    hashes.noteOwn(machine.hash.checkpoints)
  }

  /// The commands of an entry; nil if it has none.
  package static func batch(of entry: Entry) -> CommandBatch? {
    let bytes: [UInt8]
    switch entry.payload {
    case .empty: return nil
    case .command(let command), .membership(_, let command): bytes = command
    }
    if bytes.isEmpty { return nil }
    do {
      return try CommandBatch(decoding: bytes[...])
    } catch {
      fatalError("log entry \(entry.index) passed its checksum but cannot be understood: \(error)")
    }
  }

  /// Updates the member itself after a command has been applied.
  private mutating func note(
    _ command: Command, _ results: [CommandResult], at place: Int, _ machine: borrowing StateMachine,
    _ hasChanged: inout Bool
  ) {
    switch command {
    case .tick, .leaseRenew: return
    case .authored(_, let inner): return note(inner, results, at: place, machine, &hasChanged)
    case .auth(let change): note(change, results[place])
    case .alarm(.activate, let alarm) where alarm == Alarm(memberID: memberID, kind: .noSpace):
      chores.wantsAlarm = false
    case .alarm(.deactivate, _): output.alarmIsSettled = true
    case .member:
      output.membersChanged = true
      if machine.cluster.removedMembers.contains(memberID) { output.notices.append(.removed) }
    default: break
    }
    hasChanged = true
  }

  private mutating func note(_ change: AuthCommand, _ result: CommandResult) {
    if case .refused = result { return }
    if case .authenticate(let user, _, let prefix) = change {
      guard !prefix.isEmpty else { return }
      return output.tokenChanges.append(.issued(prefix: prefix, index: applied.index, user: user))
    }
    output.authChanged = true
    switch change {
    case .deleteUser(let user), .changePassword(let user, _): output.tokenChanges.append(.revoked(user: user))
    case .disable: output.tokenChanges.append(.cleared)
    default: break
    }
  }

  private mutating func answer(_ flight: Flight, _ results: [CommandResult]) {
    inFlightCount -= flight.callerCount
    var next = 0
    for part in flight.parts {
      if let source = part.source { answer(source, results[next..<next + part.commandCount]) }
      next += part.commandCount
    }
  }

  private mutating func answer(_ source: Proposal.Source, _ results: ArraySlice<CommandResult>) {
    switch source {
    case .local(let ticket): output.answers.append((ticket, .success(Array(results))))
    case .upkeep(let kind): finish(kind)
    case .forwarded: break
    }
  }

  /// Answers callers at this member whose commands are in another leader's entry.
  private mutating func answerOwn(_ origins: [ForwardedPart], _ results: [CommandResult]) {
    var next = 0
    for part in origins {
      let end = next + part.commandCount
      if part.origin.memberID == memberID {
        for proposal in forwards.take(part.origin) {
          answer(proposal.source, results[next..<next + proposal.commands.count])
          next += proposal.commands.count
        }
      }
      next = end
    }
  }

  /// Call it after a state from another member has replaced this one's.
  package mutating func replaced(by machine: borrowing StateMachine, at now: MonotonicTime) {
    let term = machine.appliedTerm
    applied = AppliedMark(machine)
    hashes.forgetOwn()
    noteCheckpoint(of: machine)
    tail = LogRetention(keptEntries: settings.keptEntries)
    output.membersChanged = true
    output.authChanged = true
    output.tokenChanges.append(.cleared)
    // It is unknown which of the entries in the new state were this member's own.
    for index in inFlight.keys.filter({ $0 <= applied.index }).sorted() { giveUp(inFlight.removeValue(forKey: index)!) }
    for proposal in forwards.takeAll() { refuse(proposal, .timedOutByLeaderFailure) }
    loseBefore(term)
    chores.nextExpiryCheck = now
  }

  /// Tells the callers that the outcome is unknown.
  private mutating func giveUp(_ flight: Flight) {
    inFlightCount -= flight.callerCount
    for part in flight.parts {
      switch part.source {
      case .local(let ticket)?: output.answers.append((ticket, .failure(.timedOutByLeaderFailure)))
      case .upkeep(let kind)?: finish(kind)
      case .forwarded?, nil: break
      }
    }
  }
}
