import LogStorage
import NodeCore
import PKI
import Primitives
import Raft
import StateMachine

extension NodeConfiguration {
  /// Identity of a member without data: given by the cluster that it joins, or derived from the initial cluster in the
  /// same way on every member.
  var newIdentity: MemberIdentity {
    if let joiningAs { return joiningAs }
    guard let own = initialCluster.member(named: name) else {
      preconditionFailure("\(name) is not among the first members")
    }
    return MemberIdentity(clusterID: initialCluster.clusterID, memberID: initialCluster.id(of: own), name: name)
  }

  /// The state with which a member without data starts; nil when the cluster will send it one.
  var genesis: StateMachine? { joiningAs == nil ? initialCluster.genesis : nil }
}

extension InitialCluster {
  /// The members as the new cluster's state lists them. Client URLs are missing: each member announces its own when it
  /// starts.
  package var clusterMembers: [ClusterMember] {
    members.map { ClusterMember(id: id(of: $0), name: $0.name, peerURLs: $0.peerURLs) }
  }

  /// All first members vote.
  package var membership: Membership { Membership(voters: members.map(id(of:))) }

  package var clusterState: ClusterState {
    ClusterState(id: clusterID, members: clusterMembers, membershipBytes: membership.encodedBytes)
  }

  /// The state with which each initial member starts.
  package var genesis: StateMachine {
    var machine = StateMachine()
    machine.beginCluster(clusterState)
    return machine
  }
}

// MARK: - IDs

extension InitialCluster {
  /// The ID of an initial member. Never 0.
  package func id(of member: Member) -> UInt64 { Self.memberID(peerURLs: member.peerURLs, token: token) }

  /// The cluster's ID, which does not depend on the members' order or names. Never 0.
  package var clusterID: UInt64 {
    var writer = ByteWriter()
    writer.writeText("cluster")
    writer.writeText(token)
    for id in members.map(id(of:)).sorted() { writer.writeFixed(id) }
    return Self.id(writer)
  }

  /// Hashes the same inputs as etcd's `computeMemberId`, but with another hash: IDs are never compared across
  /// implementations.
  /// - Parameter addedAtSeconds: seconds since 1970 at which the member was added to a running cluster, so that it gets
  ///   a new ID even if it reuses the URLs of a removed member. nil for an initial member.
  package static func memberID(peerURLs: [String], token: String, addedAtSeconds: Int64? = nil) -> UInt64 {
    var writer = ByteWriter()
    writer.writeText("member")
    for url in peerURLs.sorted() { writer.writeText(url) }
    writer.writeText(token)
    if let addedAtSeconds { writer.writeSigned(addedAtSeconds) }
    return id(writer)
  }

  private static func id(_ input: ByteWriter) -> UInt64 {
    var hash = SHA256()
    hash.update(input.bytes[...])
    let id = hash.finish().prefix(8).reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
    return id == 0 ? 1 : id
  }
}
