import Primitives
import Raft
import Testing

/// When a member's own disk matters at once.
struct AwaitedDiskTests {
  /// Three members, the first of which leads, and no messages under way.
  private func led() throws -> Cluster {
    let cluster = Cluster(voters: 3)
    cluster.startAll()
    cluster.awaitDeadline(1)
    for _ in 0..<20 {
      for id in cluster.ids { cluster.completeWrites(id) }
      deliver(in: cluster) { _ in true }
    }
    try #require(cluster.leader == 1 && cluster.network.isEmpty)
    return cluster
  }

  private func deliver(in cluster: Cluster, _ isWanted: (Message) -> Bool) {
    let messages = cluster.network
    cluster.network = []
    for message in messages where isWanted(message) { cluster.deliver(message) }
  }

  @Test("A leader awaits its disk when only that is missing for a commit")
  func leader() throws {
    let cluster = try led()
    cluster.step(1, .propose([[7]]))
    #expect(cluster.core(1)?.awaitsDisk == false, "no other member has acknowledged the entry")
    deliver(in: cluster) { $0.to == 2 }
    cluster.completeWrites(2)
    deliver(in: cluster) { $0.to == 1 }
    #expect(cluster.core(1)?.awaitsDisk == true)
    let last = try #require(cluster.core(1)?.lastIndex)
    cluster.completeWrites(1)
    #expect(cluster.core(1)?.commitIndex == last && cluster.core(1)?.awaitsDisk == false)
  }

  @Test("A follower awaits its disk when the entry is committed")
  func follower() throws {
    let cluster = try led()
    cluster.step(1, .propose([[7]]))
    deliver(in: cluster) { _ in true }
    #expect(cluster.core(3)?.awaitsDisk == false)
    cluster.completeWrites(1)
    cluster.completeWrites(2)
    deliver(in: cluster) { $0.to == 1 }
    deliver(in: cluster) { $0.to == 3 }
    #expect(cluster.core(3)?.awaitsDisk == true, "the others have committed it")
    cluster.completeWrites(3)
    #expect(cluster.core(3)?.awaitsDisk == false)
  }

  @Test("A sole voter always awaits its disk")
  func soleVoter() {
    let cluster = Cluster(voters: 1)
    cluster.startAll()
    cluster.awaitDeadline(1)
    #expect(cluster.core(1)?.awaitsDisk == true)
    cluster.completeWrites(1)
    #expect(cluster.core(1)?.awaitsDisk == false)
  }
}
