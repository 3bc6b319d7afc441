import PeerProtocol
import Primitives
import Raft
import StateMachine

/// What a member's directory says about itself at the start.
package enum DataOrigin: Hashable, Sendable {
  /// The member has written these very files. Only a restored image of the whole disk can have replaced them.
  case own
  /// A new directory or a copy: the member may have acknowledged more than it contains.
  case unconfirmed
}

/// Decides at a start, from the testimonies of the other members, whether a member still has everything that it has
/// acknowledged. Until then the member takes no part in the cluster.
///
/// Testimonies can prove a loss, but not the opposite, because a leader forgets acknowledgements when it ends. So a
/// member with unconfirmed data waits for witnesses that together have every entry that it may have acknowledged. It
/// then votes as if it had the newest of their logs (`RaftCore.assumeForgotten`).
package struct DataCheck: Sendable {
  package enum Verdict: Hashable, Sendable {
    case open
    case lost(DataLoss)
    /// No witness contradicts the member's own data.
    case trusted
    /// The member cannot have voted after `latestTerm`, and has acknowledged no committed entry after `newest`.
    case bounded(latestTerm: Term, newest: EntryID)
  }

  /// The member's data at its start.
  package struct Holdings: Sendable {
    package var term: Term
    package var last: EntryID
    package var commitIndex: LogIndex
    package var appliedIndex: LogIndex
    package var membership: Membership
    package var cluster: ClusterState

    package init(
      term: Term, last: EntryID, commitIndex: LogIndex, appliedIndex: LogIndex, membership: Membership,
      cluster: ClusterState
    ) {
      self.term = term
      self.last = last
      self.commitIndex = commitIndex
      self.appliedIndex = appliedIndex
      self.membership = membership
      self.cluster = cluster
    }
  }

  private let id: NodeID
  private let origin: DataOrigin
  private let own: Holdings
  /// A member with its own data waits no longer than this for witnesses.
  private let patienceEnd: MonotonicTime
  private var testimonies: [NodeID: Testimony] = [:]
  /// Members that have answered, or could not be reached.
  private var tried: Set<NodeID> = []

  package init(of id: NodeID, _ origin: DataOrigin, _ own: Holdings, patienceEnd: MonotonicTime) {
    self.id = id
    self.origin = origin
    self.own = own
    self.patienceEnd = patienceEnd
  }

  /// The time at which the verdict changes without a further testimony.
  var deadline: MonotonicTime? { origin == .own ? patienceEnd : nil }

  /// - Parameter testimony: nil if the witness could not be reached. One without a log counts the same.
  package mutating func note(_ testimony: Testimony?, from witness: NodeID) {
    tried.insert(witness)
    if let testimony, testimony.log != nil { testimonies[witness] = testimony }
  }

  package func verdict(at now: MonotonicTime) -> Verdict {
    for (_, testimony) in testimonies.sorted(by: { $0.key < $1.key }) {
      if let loss = loss(provenBy: testimony) { return .lost(loss) }
    }
    let membership = newestMembership
    let others = membership.members.filter { $0 != id }
    let hasTriedAll = others.allSatisfy(tried.contains)
    if origin == .own { return hasTriedAll || now >= patienceEnd ? .trusted : .open }
    guard !membership.isEmpty else { return .open }
    let hasAllVoters = others.filter(membership.isVoter).allSatisfy { testimonies[$0] != nil }
    guard hasAllVoters || hasQuorumWithLeader(membership) || hasTriedAll && isNewCluster(membership) else {
      return .open
    }
    // A learner cannot be elected, so waiting for a leader with its log might never end.
    let logs = logs.filter { !membership.isLearner($0.witness) }
    return .bounded(
      latestTerm: logs.map(\.term).max() ?? 0, newest: logs.map(\.last).max { $0.isOlder(than: $1) } ?? own.last)
  }

  private var logs: [Testimony.Log] { testimonies.values.compactMap(\.log) }

  private func loss(provenBy testimony: Testimony) -> DataLoss? {
    let listed = testimony.cluster.member(id)
    if origin == .unconfirmed, own.last.isGenesis, listed?.hasServed == true { return .emptied }
    guard let log = testimony.log else { return nil }
    if own.last.index < log.acknowledged.index || own.last.term < log.acknowledged.term {
      return own.last.isGenesis ? .emptied : .rolledBack(last: own.last.index, acknowledged: log.acknowledged.index)
    }
    // Another history may have the same terms, if it began with empty members.
    let lacksCommitted = log.leads && log.term >= own.term && log.last.index < own.commitIndex
    let missesStart =
      log.appliedIndex >= own.appliedIndex && own.cluster.member(id)?.hasServed == true && listed?.hasServed == false
    return lacksCommitted || missesStart ? .diverged(at: own.commitIndex) : nil
  }

  /// The membership of the member that has applied the most. A copy may list members that have left long ago.
  private var newestMembership: Membership {
    var newest = (index: own.appliedIndex, membership: own.membership)
    for (_, testimony) in testimonies.sorted(by: { $0.key < $1.key })
    where newest.membership.isEmpty || testimony.log?.appliedIndex ?? 0 > newest.index {
      // A witness whose membership cannot be read still counts by the membership of another.
      guard let membership = try? Membership(decodingState: testimony.cluster.membershipBytes) else { continue }
      newest = (testimony.log?.appliedIndex ?? 0, membership)
    }
    return newest.membership
  }

  /// A quorum without this member shares a witness with every other quorum. The leader must be among them, because it
  /// may still count an acknowledgement from before this start.
  private func hasQuorumWithLeader(_ membership: Membership) -> Bool {
    guard membership.hasQuorum({ testimonies[$0] != nil }) else { return false }
    let latestTerm = logs.map(\.term).max()
    return logs.contains { $0.leads && $0.term == latestTerm }
  }

  /// As in etcd, a quorum of members without entries forms a cluster, unless a witness has entries.
  private func isNewCluster(_ membership: Membership) -> Bool {
    own.last.isGenesis && membership.hasQuorum { $0 == id || testimonies[$0] != nil }
      && logs.allSatisfy(\.last.isGenesis)
  }
}

extension EntryID {
  /// A log that ends here has never received an entry.
  fileprivate var isGenesis: Bool { index <= StateMachine.genesisIndex }
}

extension ClusterMember {
  /// A member publishes its client URLs when it leads or has stored an entry. A first member always has a name.
  fileprivate var hasServed: Bool { !clientURLs.isEmpty }
}
