// Quorum rules for every decision that needs one: elections, commits, reads, leases and the leader's check of its
// quorum. In a joint membership, both majorities must agree (thesis §4.3). There are only a few voters, so counting
// repeatedly is cheaper than collecting and sorting.

extension Membership {
  /// Whether the members for which `holds` is true are a quorum.
  package func hasQuorum(_ holds: (NodeID) -> Bool) -> Bool {
    Membership.isMajority(of: voters, holds) && (outgoing.isEmpty || Membership.isMajority(of: outgoing, holds))
  }

  /// Whether no quorum is possible without the members for which `refuses` is true.
  package func isBlocked(_ refuses: (NodeID) -> Bool) -> Bool {
    Membership.isBlocking(voters, refuses) || (!outgoing.isEmpty && Membership.isBlocking(outgoing, refuses))
  }

  /// The highest index that is durable on a quorum; `held` returns the last durable index of each member.
  package func quorumIndex(_ held: (NodeID) -> LogIndex) -> LogIndex {
    let incoming = Membership.majorityIndex(of: voters, held)
    return outgoing.isEmpty ? incoming : min(incoming, Membership.majorityIndex(of: outgoing, held))
  }

  private static func isMajority(of ids: [NodeID], _ holds: (NodeID) -> Bool) -> Bool {
    var count = 0
    for id in ids where holds(id) { count += 1 }
    return count > ids.count / 2
  }

  private static func isBlocking(_ ids: [NodeID], _ refuses: (NodeID) -> Bool) -> Bool {
    var count = 0
    for id in ids where refuses(id) { count += 1 }
    return ids.count - count <= ids.count / 2
  }

  private static func majorityIndex(of ids: [NodeID], _ held: (NodeID) -> LogIndex) -> LogIndex {
    var best: LogIndex = 0
    for id in ids {
      let candidate = held(id)
      if candidate > best, isMajority(of: ids, { held($0) >= candidate }) { best = candidate }
    }
    return best
  }
}
