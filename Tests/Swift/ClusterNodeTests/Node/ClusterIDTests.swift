import ClusterNode
import Primitives
import Testing

/// The IDs of a cluster and its members. Every member of an initial cluster derives them from the same settings.
@Suite struct ClusterIDTests {
  private func cluster(_ members: [(String, [String])], token: String = "t") -> InitialCluster {
    InitialCluster(token: token, members: members.map { .init(name: $0.0, peerURLs: $0.1) })
  }

  /// Members of different versions form a cluster only if they derive the same IDs.
  @Test("IDs are the same in every version")
  func knownIDs() {
    let cluster = cluster([("a", ["http://a:2380"]), ("b", ["http://b:2380"])], token: "etcd-cluster")
    #expect(cluster.members.map(cluster.id(of:)) == [0x26fa_85f4_1e26_5d58, 0x9198_5cb6_8c04_7029])
    #expect(cluster.clusterID == 0xe4cc_a044_6ad3_acb8)
    let later = InitialCluster.memberID(
      peerURLs: ["http://a:2380"], token: "etcd-cluster", addedAtSeconds: 1_700_000_000)
    #expect(later == 0x7286_eef2_922c_d782)
  }

  @Test("Every member derives the same IDs")
  func order() {
    let one = cluster([("a", ["http://a:1"]), ("b", ["http://b:1", "http://b:2"])])
    let other = cluster([("b", ["http://b:2", "http://b:1"]), ("a", ["http://a:1"])])
    #expect(one == other && one.clusterID == other.clusterID)
    let ids = one.members.map(one.id(of:))
    #expect(ids == other.members.map(other.id(of:)) && Set(ids).count == 2)
    var further = one
    further.token = "u"
    let clusters = [
      one, further, cluster([("a", ["http://a:1"]), ("b", ["http://b:1"])]),
      cluster([("a", ["http://a:1"]), ("b", ["http://b:1", "http://b:3"])]),
    ]
    #expect(Set(clusters.map(\.clusterID)).count == 4)
    // URLs must not be confused with each other or with the token when they are concatenated.
    let apart: [([String], String)] = [(["ab", "c"], "t"), (["a", "bc"], "t"), (["abc"], "t"), (["ab"], "ct")]
    #expect(Set(apart.map { InitialCluster.memberID(peerURLs: $0.0, token: $0.1) }).count == 4)
  }

  @Test("A member that is added later has another ID")
  func laterMember() {
    let ids = [nil, 0, 1, 1_700_000_000, 1_700_000_001].map {
      InitialCluster.memberID(peerURLs: ["http://a:1"], token: "t", addedAtSeconds: $0)
    }
    #expect(Set(ids).count == 5 && !ids.contains(0))
  }
}
