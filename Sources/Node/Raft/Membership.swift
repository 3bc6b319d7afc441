/// The members of the group and their roles (thesis §4). A membership is in force on a member as soon as its entry is
/// in that member's log, committed or not (§4.1), until the entry is truncated.
///
/// While `outgoing` is not empty, the membership is joint (§4.3): every decision needs a majority of `voters` and a
/// majority of `outgoing`. The arrays are ascending and without duplicates.
package struct Membership: Hashable, Sendable {
  package private(set) var voters: [NodeID]
  /// The voters before the current change; empty if there is none.
  package private(set) var outgoing: [NodeID]
  /// Members that receive the log but do not vote (§4.2.1).
  package private(set) var learners: [NodeID]
  /// Voters of `outgoing` that become learners in the membership after the joint one.
  package private(set) var learnersNext: [NodeID]

  package init(voters: [NodeID], outgoing: [NodeID] = [], learners: [NodeID] = [], learnersNext: [NodeID] = []) {
    self.voters = voters.sorted()
    self.outgoing = outgoing.sorted()
    self.learners = learners.sorted()
    self.learnersNext = learnersNext.sorted()
  }

  /// Takes the arrays without sorting them; `fault` reports whether they are ascending.
  init(ascendingVoters voters: [NodeID], outgoing: [NodeID], learners: [NodeID], learnersNext: [NodeID]) {
    self.voters = voters
    self.outgoing = outgoing
    self.learners = learners
    self.learnersNext = learnersNext
  }

  /// The membership of a member that has not joined yet.
  package static let empty = Membership(voters: [])

  package var isEmpty: Bool { voters.isEmpty }

  package var isJoint: Bool { !outgoing.isEmpty }

  /// Whether this member's vote counts for any decision.
  package func isVoter(_ id: NodeID) -> Bool { voters.contains(id) || outgoing.contains(id) }

  package func isLearner(_ id: NodeID) -> Bool { learners.contains(id) }

  package func contains(_ id: NodeID) -> Bool { isVoter(id) || isLearner(id) }

  /// All members, ascending.
  package var members: [NodeID] { Set(voters).union(outgoing).union(learners).sorted() }

  /// The part of an entry's weight that the membership takes.
  var weightBytes: Int {
    MemoryLayout<NodeID>.size * (voters.count + outgoing.count + learners.count + learnersNext.count) + 5
  }

  /// The reason why the membership is not valid; nil if it is.
  package var fault: String? {
    for (name, ids) in [
      ("voters", voters), ("outgoing voters", outgoing), ("learners", learners), ("coming learners", learnersNext),
    ] {
      if ids.first == 0 { return "a member with id 0 among the \(name)" }
      if zip(ids, ids.dropFirst()).contains(where: { $0 >= $1 }) { return "\(name) that are not in ascending order" }
    }
    if voters.isEmpty, !outgoing.isEmpty || !learners.isEmpty { return "members without a voter" }
    if learners.contains(where: isVoter) { return "a learner that votes" }
    if learnersNext.contains(where: { !outgoing.contains($0) || voters.contains($0) }) {
      return "a coming learner that is not an outgoing voter"
    }
    return nil
  }

  /// Whether a change may request this membership.
  package var isTarget: Bool { fault == nil && !isEmpty && !isJoint }

  /// The next membership on the way to `target`. It is `target` itself if at most one voter is added or removed,
  /// because any two majorities then share a voter (thesis §4.1); otherwise it is a joint one (§4.3). Learners may
  /// change freely.
  package func step(to target: Membership) -> Membership {
    if Set(voters).symmetricDifference(target.voters).count <= 1 { return target }
    return Membership(
      voters: target.voters, outgoing: voters, learners: target.learners.filter { !voters.contains($0) },
      learnersNext: target.learners.filter(voters.contains))
  }

  /// The membership after a joint one.
  package var leftJoint: Membership { Membership(voters: voters, learners: learners + learnersNext) }
}
