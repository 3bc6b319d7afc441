/// The consequences of the memberships for this member. They are stored because every step needs them.
struct VotingStatus: Hashable, Sendable {
  /// This member knows no others, so it has no one to send messages to or to keep the log for.
  var isAlone: Bool
  /// This member is a quorum by itself. There may be learners.
  var isSoleQuorum: Bool
  /// It is also a quorum by itself in the last committed membership, so no other member can lead. Otherwise a leader
  /// that is about to be removed may still lead, and rely on a recent response of this member (thesis §6.4.1).
  var isSoleCandidate: Bool
  /// Voters may campaign. So may a member whose removal is in its log but possibly not committed. The others may lack
  /// that entry and still need this member's vote, which it refuses to candidates with an older log (thesis §4.2.2,
  /// figure 4.6).
  var mayCampaign: Bool

  init(of id: NodeID, in memberships: MembershipHistory, commit: LogIndex) {
    let latest = memberships.latest
    let settled = memberships.membership(asOf: commit)
    isSoleQuorum = latest.hasQuorum { $0 == id }
    isSoleCandidate = isSoleQuorum && settled.hasQuorum { $0 == id }
    isAlone = latest.members == [id] && settled.members == [id]
    mayCampaign = latest.isVoter(id) || settled.isVoter(id)
  }
}
