import Primitives

/// One member of the cluster, as recorded by all members.
package struct ClusterMember: Hashable, Sendable {
  /// Never 0, and never reused after the member was removed.
  package var id: UInt64
  /// Empty until the member has started for the first time.
  package var name: String
  package var peerURLs: [String]
  package var clientURLs: [String]
  package var isLearner: Bool

  package init(
    id: UInt64, name: String = "", peerURLs: [String], clientURLs: [String] = [], isLearner: Bool = false
  ) {
    self.id = id
    self.name = name
    self.peerURLs = peerURLs
    self.clientURLs = clientURLs
    self.isLearner = isLearner
  }

  /// A member publishes its name when it starts; etcd uses the same criterion.
  package var hasStarted: Bool { !name.isEmpty }
}

/// A change of the members, as stored in a log entry.
///
/// `add`, `remove` and `promote` are in the entry that carries the new Raft configuration, which takes effect before
/// the entry is applied. So the proposer must check `ClusterState.refusal` first and have at most one change in
/// progress, `update` included. Then none of them is rejected when it is applied.
package enum MemberChange: Hashable, Sendable {
  /// A new member without a name and without client URLs.
  case add(ClusterMember)
  case remove(id: UInt64)
  case update(id: UInt64, peerURLs: [String])
  /// A learner becomes a voter.
  case promote(id: UInt64)
  /// Published by each member when it has started.
  case publish(id: UInt64, name: String, clientURLs: [String])

  package var memberID: UInt64 {
    switch self {
    case .add(let member): member.id
    case .remove(let id), .update(let id, _), .promote(let id), .publish(let id, _, _): id
    }
  }
}

/// etcd's reasons to reject a change of members (`RaftCluster.ValidateConfigurationChange`).
package enum MemberRefusal: Error, Hashable, Sendable {
  case memberExists
  case memberNotFound
  /// The ID belonged to a removed member.
  case memberRemoved
  case peerURLExists
  case notLearner
  case tooManyLearners
}

/// The version of etcd's API that all members support, as reported to clients.
package struct ClusterVersion: Hashable, Comparable, Sendable {
  package var major: UInt32
  package var minor: UInt32

  package init(major: UInt32, minor: UInt32) {
    self.major = major
    self.minor = minor
  }

  /// The version of this build.
  package static let current = ClusterVersion(major: 3, minor: 5)

  package static func < (left: ClusterVersion, right: ClusterVersion) -> Bool {
    (left.major, left.minor) < (right.major, right.minor)
  }
}
