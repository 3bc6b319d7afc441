/// A member's role as the shell sees it.
package enum Role: Hashable, Sendable {
  /// `leader` is nil until this member has heard from one in this term.
  case follower(leader: NodeID?)
  /// Asks whether it would win an election (thesis §9.6).
  case preCandidate
  case candidate
  case leader
}

/// A member's role, with the state that exists only in that role.
enum RoleState: Sendable {
  case follower(Following)
  case preCandidate(Ballot)
  case candidate(Ballot)
  case leader(Leadership)

  /// The leader's state, changed in place. Traps if this member is not the leader.
  var leadership: Leadership {
    get {
      guard case .leader(let leadership) = self else { preconditionFailure("asked a member to lead that does not") }
      return leadership
    }
    _modify {
      guard case .leader(var taken) = self else { preconditionFailure("asked a member to lead that does not") }
      // Remove the second reference, so that the arrays inside are changed in place instead of being copied.
      self = .follower(Following())
      defer { self = .leader(taken) }
      yield &taken
    }
  }

  var isLeader: Bool {
    if case .leader = self { true } else { false }
  }

  /// The time when a follower last heard from a leader.
  var contact: Instant? {
    if case .follower(let following) = self { following.contact } else { nil }
  }

  var isFollower: Bool {
    if case .follower = self { true } else { false }
  }
}

struct Following: Sendable {
  var leader: NodeID?
  /// The time when this member last heard from a leader.
  var contact: Instant?
  var reads = ForwardedReads()
}

/// The votes in one campaign, including the member's own.
struct Ballot: Sendable {
  enum Outcome { case won, lost, open }

  private var granted: Set<NodeID>
  private var refused: Set<NodeID> = []

  init(candidate: NodeID) { granted = [candidate] }

  /// Records a vote. Only a voter's first response counts.
  mutating func record(_ voter: NodeID, isGranted: Bool) {
    guard !granted.contains(voter), !refused.contains(voter) else { return }
    if isGranted { granted.insert(voter) } else { refused.insert(voter) }
  }

  func outcome(in membership: Membership) -> Outcome {
    if membership.hasQuorum(granted.contains) { return .won }
    return membership.isBlocked(refused.contains) ? .lost : .open
  }
}

/// The state of a leader.
struct Leadership: Sendable {
  /// The index of this term's empty entry. When it is committed, the leader knows the commit index (thesis §6.4).
  var firstIndex: LogIndex
  /// Elected by its own vote alone, before term and vote were durable. Until they are, no message may leave, not even a
  /// response that reveals the term: after a crash, this member may lead the same term again with other entries.
  var isUnheard: Bool
  /// The other members of the latest membership and of the last committed one, ascending by ID. Members that are being
  /// removed are included, so that they receive the change.
  var peers: [Peer]
  var reads = ReadQueue()
  var transfer: Transfer?
  /// A member was asked to campaign although this leader is alive, so this leader has no lease for the rest of the
  /// term.
  var hasInvitedSuccessor = false
  var heartbeatDeadline: Instant
  /// Time of the leader's next quorum check (thesis §6.2).
  var quorumDeadline: Instant

  func slot(of peer: NodeID) -> Int? { peers.firstIndex { $0.id == peer } }

  func match(of id: NodeID) -> LogIndex { slot(of: id).map { peers[$0].match } ?? 0 }

  func peer(_ id: NodeID) -> Peer? { slot(of: id).map { peers[$0] } }
}
