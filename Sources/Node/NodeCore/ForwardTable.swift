import PeerProtocol
import Primitives
import Raft
import StateMachine

// Proposals of a follower's callers, sent to the leader.
//
// Proposals that arrive together are sent as one. The follower numbers it, states the leader's term, and repeats it until
// it gets a response. The leader of that term accepts each number once. The entry states the origin, so the follower
// answers its callers when it applies the entry itself. If it applies an entry of a later term instead, the proposals are
// certainly lost, because a leader accepts none from an earlier term. The follower then sends them to the next leader. So
// no proposal is applied twice, and callers do not notice a change of leader.

/// A follower's proposals that the leader has not answered yet.
package struct ForwardTable: Sendable {
  package struct Forward: Sendable {
    /// In the order of their commands. They have the same deadline.
    package var proposals: [Proposal]
    package var term: Term
    package var sentAt: MonotonicTime
  }

  /// Limits for the proposals that are sent as one. A single proposal may exceed the second.
  package static let maxTogether = 16
  package static let maxBytesTogether = 64 * 1024

  private let session: UInt64
  private var lastSequence: UInt64 = 0
  private var open: [UInt64: Forward] = [:]
  /// The number of proposals.
  package private(set) var count = 0

  package init(session: UInt64) { self.session = session }

  /// Divides a member's own proposals into groups that can be sent as one. Their deadlines are equal if they arrived in
  /// the same turn.
  package static func groups(of proposals: [Proposal]) -> [[Proposal]] {
    var groups: [[Proposal]] = []
    var bytes = 0
    for proposal in proposals {
      let last = groups.count - 1
      if last >= 0, groups[last].count < maxTogether, groups[last][0].deadline == proposal.deadline,
        bytes + proposal.bytes <= maxBytesTogether
      {
        groups[last].append(proposal)
        bytes += proposal.bytes
      } else {
        groups.append([proposal])
        bytes = proposal.bytes
      }
    }
    return groups
  }

  /// Adds a group that is being sent to the leader of `term`. Returns its number.
  package mutating func add(_ proposals: [Proposal], term: Term, at now: MonotonicTime) -> UInt64 {
    lastSequence += 1
    count += proposals.count
    open[lastSequence] = Forward(proposals: proposals, term: term, sentAt: now)
    return lastSequence
  }

  package func origin(_ sequence: UInt64, member: NodeID) -> ProposalOrigin {
    ProposalOrigin(memberID: member, session: session, sequence: sequence)
  }

  /// Removes and returns the proposals with this origin, which are now answered. Returns none if they were sent before a
  /// restart of this member.
  package mutating func take(_ origin: ProposalOrigin) -> [Proposal] {
    origin.session == session ? take(origin.sequence) : []
  }

  package mutating func take(_ sequence: UInt64) -> [Proposal] {
    let proposals = open.removeValue(forKey: sequence)?.proposals ?? []
    count -= proposals.count
    return proposals
  }

  /// Removes and returns the proposals that were sent in terms before `term`, in the order of sending. None of them
  /// will be appended.
  package mutating func takeLost(before term: Term) -> [Proposal] {
    let lost = open.filter { $0.value.term < term }.keys.sorted()
    return lost.flatMap { take($0) }
  }

  package mutating func takeAll() -> [Proposal] {
    open.keys.sorted().flatMap { take($0) }
  }

  package mutating func takeExpired(at now: MonotonicTime) -> [Proposal] {
    let expired = open.filter { $0.value.proposals[0].deadline <= now }.keys.sorted()
    return expired.flatMap { take($0) }
  }

  /// Returns the groups of `term` that have had no response since `moment`, in order, and marks them as sent now.
  package mutating func due(
    term: Term, sentBefore moment: MonotonicTime, now: MonotonicTime
  ) -> [(UInt64, [Proposal])] {
    let due = open.filter { $0.value.term == term && $0.value.sentAt < moment }.keys.sorted()
    for sequence in due { open[sequence]!.sentAt = now }
    return due.map { ($0, open[$0]!.proposals) }
  }
}

/// The numbers that a leader has accepted in its term. Numbers may arrive out of order: one that was lost with a
/// connection is accepted when it is sent again.
package struct ForwardIntake: Sendable {
  /// Sessions to remember for each member, latest first. Older ones have no more messages under way.
  private static let maxSessions = 8

  private var term: Term = 0
  private var taken: [NodeID: [(session: UInt64, sequences: SequenceSet)]] = [:]

  package init() {}

  package mutating func begin(term: Term) {
    guard term != self.term else { return }
    self.term = term
    taken = [:]
  }

  /// Returns false if the proposal was accepted before.
  package mutating func takes(_ origin: ProposalOrigin) -> Bool {
    var sessions = taken.removeValue(forKey: origin.memberID) ?? []
    defer { taken[origin.memberID] = sessions }
    guard let place = sessions.firstIndex(where: { $0.session == origin.session }) else {
      sessions.append((origin.session, SequenceSet([origin.sequence...origin.sequence])))
      if sessions.count > Self.maxSessions { sessions.removeFirst() }
      return true
    }
    if sessions[place].sequences.contains(origin.sequence) { return false }
    sessions[place].sequences.insert(origin.sequence)
    return true
  }
}
