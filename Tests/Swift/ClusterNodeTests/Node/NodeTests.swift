import ClusterNode
import Keyspace
import NIOCore
import NIOPosix
import Primitives
import StateMachine
import Testing

/// The raft thread with a real disk: acknowledged writes survive a restart, and the lease clock continues from its last
/// value.
@Suite struct NodeTests {
  @Test("Acknowledged writes survive a restart")
  func restart() async throws {
    let fixture = try NodeFixture()
    for number in 0..<100 { try await fixture.put("k\(number)", "v\(number)") }
    let revision = fixture.node.read { $0.keyspace.revision }
    let identity = fixture.node.header
    try await fixture.restart()
    #expect(try await fixture.value("k99") == "v99")
    #expect(fixture.node.read { $0.keyspace.revision } == revision)
    #expect(fixture.node.header.memberID == identity.memberID)
    #expect(fixture.node.header.term > identity.term)
    await fixture.node.stop()
  }

  @Test("Each of many concurrent callers gets its own result")
  func results() async throws {
    let fixture = try NodeFixture()
    let node = fixture.node
    let revisions = try await withThrowingTaskGroup(of: Int64.self) { group in
      for number in 0..<500 {
        group.addTask {
          let results = try await node.committed([.put(PutRequest(Bytes("k\(number)"), "v")), .tick])
          guard case .put(_, let revision) = results[0], results[1] == .ticked else {
            throw UnexpectedResult(results: results)
          }
          return revision
        }
      }
      return try await group.reduce(into: []) { $0.append($1) }
    }
    #expect(revisions.sorted() == Array(2...501))
    await fixture.node.stop()
  }

  @Test("The store contains what the log has dropped")
  func droppedLog() async throws {
    let fixture = try NodeFixture { $0.commitAfterLogBytes = 64 * 1024 }
    let value = String(repeating: "x", count: 1_000)
    for number in 0..<400 { try await fixture.put("k\(number % 50)", "\(number) \(value)") }
    _ = try await fixture.propose(.leaseGrant(id: 7, ttlMilliseconds: 600_000))
    let hash = try fixture.node.read { try $0.keyspace.hash(at: 0) }
    try await fixture.restart()
    try await fixture.barrier()
    #expect(try fixture.node.read { try $0.keyspace.hash(at: 0) } == hash)
    #expect(try await fixture.value("k49") == "399 \(value)")
    #expect(fixture.node.read { $0.leases.contains(7) })
    await fixture.node.stop()
  }

  @Test("A lease pauses during an outage and is not shortened by a restart")
  func leases() async throws {
    let fixture = try NodeFixture()
    _ = try await fixture.propose(.leaseGrant(id: 7, ttlMilliseconds: 60_000))
    let granted = fixture.node.read { $0.leases.deadline(of: 7) }
    try await fixture.put("stamps the clock", "")
    let before = fixture.node.read { $0.clock }
    try await fixture.restart()
    try await fixture.barrier()
    let after = fixture.node.leaseClock
    #expect(fixture.node.read { $0.leases.deadline(of: 7) } == granted)
    #expect(after >= before)
    #expect(after.milliseconds - before.milliseconds < 30_000)
    await fixture.node.stop()
  }

  @Test("A lease expires together with its keys")
  func expiry() async throws {
    let fixture = try NodeFixture()
    _ = try await fixture.propose(
      .grantAndTransact(
        grants: [LeaseGrant(id: 7, ttlMilliseconds: 300)],
        request: TransactionRequest(success: [.put(PutRequest("leased", "", lease: 7))])))
    try await fixture.put("free", "")
    #expect(try await eventually { fixture.node.read { !$0.leases.contains(7) } })
    #expect(try await fixture.value("leased") == nil)
    #expect(try await fixture.value("free") == "")
    await fixture.node.stop()
  }

  @Test("A lasting key becomes due although nobody writes, and stays on its lease")
  func dueKeys() async throws {
    let fixture = try NodeFixture()
    let (calls, called) = AsyncStream<Void>.makeStream()
    fixture.node.onDueKeys { called.yield() }
    let begun = ContinuousClock.now
    _ = try await fixture.propose(
      .lastingKeys(below: "r/"),
      .grantAndTransact(
        grants: [LeaseGrant(id: 7, ttlMilliseconds: 300)],
        request: TransactionRequest(success: [.put(PutRequest("r/k", "", lease: 7))])))
    for await _ in calls where fixture.node.read({ !$0.dueKeys(limit: 1).isEmpty }) { break }
    #expect(ContinuousClock.now - begun >= .milliseconds(300))
    #expect(fixture.node.read { $0.dueKeys(limit: 9).map(\.key) } == ["r/k"])
    #expect(try await fixture.value("r/k") == "")
    try await fixture.restart()
    #expect(fixture.node.read { $0.dueKeys(limit: 9).map(\.key) } == ["r/k"])
    await fixture.node.stop()
  }

  @Test("A proposal that no log entry can hold is refused, and the next one is not")
  func tooLarge() async throws {
    let fixture = try NodeFixture()
    let value = Bytes([UInt8](repeating: 0, count: Limits.maxWALRecordBytes))
    await #expect(throws: ProposalError.requestTooLarge) {
      _ = try await fixture.propose(.put(PutRequest("large", value)))
    }
    try await fixture.put("k", "v")
    #expect(try await fixture.value("large") == nil)
    await fixture.node.stop()
  }

  @Test("A stopped node refuses proposals")
  func stopped() async throws {
    let fixture = try NodeFixture()
    await fixture.node.stop()
    await #expect(throws: ProposalError.stopped) { try await fixture.put("k", "v") }
  }
}
