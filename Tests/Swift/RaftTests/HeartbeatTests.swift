import Primitives
import Raft
import Testing

struct HeartbeatTests {
  /// Three members, the first of which leads.
  private func led() throws -> Cluster {
    let cluster = Cluster(voters: 3)
    cluster.startAll()
    cluster.awaitDeadline(1)
    for _ in 0..<20 { exchange(in: cluster) }
    try #require(cluster.leader == 1)
    return cluster
  }

  private func exchange(in cluster: Cluster, without silent: NodeID? = nil) {
    for id in 1...3 { cluster.completeWrites(NodeID(id)) }
    let messages = cluster.network
    cluster.network = []
    for message in messages where message.from != silent { cluster.deliver(message) }
  }

  @Test("The leader knows when it last heard from each member")
  func heard() throws {
    let cluster = try led()
    let first = cluster.now
    #expect(cluster.core(1)?.progress.map(\.heardAt) == [first, first])
    cluster.awaitDeadline(1)
    for _ in 0..<3 { exchange(in: cluster, without: 3) }
    #expect(cluster.now > first)
    #expect(cluster.core(1)?.progress.map(\.heardAt) == [cluster.now, first])
    #expect(cluster.core(2)?.progress.isEmpty == true)
  }

  @Test("Heartbeats that are sent too late are counted")
  func late() throws {
    let cluster = try led()
    cluster.awaitDeadline(1)
    #expect(cluster.core(1)?.lateHeartbeats == 0)
    cluster.now = Instant(milliseconds: cluster.now.milliseconds + 200)
    cluster.step(1, .tick)
    #expect(cluster.core(1)?.lateHeartbeats == 0)
    cluster.now = Instant(milliseconds: cluster.now.milliseconds + 201)
    cluster.step(1, .tick)
    #expect(cluster.core(1)?.lateHeartbeats == 2, "one for each of the others")
  }
}
