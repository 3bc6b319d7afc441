import PeerProtocol
import Primitives
import Raft
import StateMachine

// Messages between members: those of Raft, and the beats that accompany its heartbeats.

extension MemberCore {
  mutating func receive(_ message: PeerMessage, from peer: NodeID, at now: MonotonicTime) {
    guard takesPart else { return }
    switch message {
    case .raft(let message):
      guard message.from == peer else { return }
      // Snapshot messages arrive only together with their state (`MemberEvent.snapshotReady`).
      if case .snapshot = message.body { return }
      // Drop the entries. The leader notices from the heartbeats that they are missing, and sends them again.
      if isStoreFull, case .appendRequest(let request) = message.body, !request.entries.isEmpty { return }
      step(.received(message), at: now)
    case .beat(let beat): receive(beat, from: peer, at: now)
    case .forward(let forwarded):
      guard forwarded.origin.memberID == peer else { return }
      receive(forwarded, at: now)
    case .forwardRefused(let sequence, let reason): receiveRefusal(of: sequence, reason)
    }
  }

  /// Sends a message. With a heartbeat goes the leader's clock and the state hash on which a majority agrees; with its
  /// response, the sender's own state hash.
  mutating func send(_ message: Message, at now: MonotonicTime) {
    output.messages.append((message.to, .raft(message)))
    switch message.body {
    case .heartbeat:
      let agreed = hashes.agreed
      let beat = PeerBeat(
        clock: isReady ? clock.read(at: now) : nil, appliedIndex: agreed?.index ?? 0, stateHash: agreed?.hash ?? 0,
        term: raft.term)
      output.messages.append((message.to, .beat(beat)))
    case .heartbeatResponse:
      let own = hashes.own
      let beat = PeerBeat(clock: nil, appliedIndex: own?.index ?? 0, stateHash: own?.hash ?? 0, term: raft.term)
      output.messages.append((message.to, .beat(beat)))
    default: break
    }
  }

  /// The other members whose callers wait for the entries that have just been committed.
  var membersOfWaitingCallers: [NodeID] {
    var members: [NodeID] = []
    for entry in output.raft.commit {
      for part in inFlight[entry.index]?.batch.origins ?? [] where !members.contains(part.origin.memberID) {
        members.append(part.origin.memberID)
      }
    }
    return members
  }

  /// Moves the new entries for the member whose callers wait for them before those for the others. That member can answer
  /// only after it has written them itself. The order of the messages to each member stays.
  mutating func putCallersFirst() {
    guard output.raft.sendNow.count > 1, let entry = output.raft.persist.entries.first,
      let origin = inFlight[entry.index]?.batch.origins.first?.origin,
      let place = output.raft.sendNow.firstIndex(where: { $0.to == origin.memberID }), place > 0
    else { return }
    let first = output.raft.sendNow.remove(at: place)
    output.raft.sendNow.insert(first, at: 0)
  }

  private mutating func receive(_ beat: PeerBeat, from peer: NodeID, at now: MonotonicTime) {
    guard beat.term == raft.term else { return }
    if isLeader {
      hashes.note(beat, from: peer, voters: raft.membership.voters, own: memberID)
    } else if raft.leader == peer {
      if let told = beat.clock {
        heard.note(told, term: beat.term)
        clock.follow(told, at: now, validMilliseconds: settings.electionTimeoutMilliseconds)
      }
      hashes.compare(with: beat)
    }
    noteCorruption(at: now)
  }

  private mutating func noteCorruption(at now: MonotonicTime) {
    guard let finding = hashes.takeFinding() else { return }
    output.notices.append(.corrupt(index: finding.index, own: finding.own, agreed: finding.agreed))
    // This member's state is wrong, and a leader decides by its state, so another member has to lead.
    raft.abstains = true
    if isLeader, let successor = raft.progress.first(where: { $0.isActive && !$0.isLearner })?.id {
      step(.transferLeadership(to: successor), at: now)
    }
  }
}
