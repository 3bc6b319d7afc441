import ClusterNode
import LogStorage
import Primitives
import StateMachine
import Synchronization
import Testing

/// Settings that change while a member runs, and what its raft thread says of it.
@Suite struct AdjustmentTests {
  @Test("A larger quota takes effect at once and ends the alarm")
  func quota() async throws {
    let fixture = try NodeFixture {
      $0.quotaBackendBytes = 5_000
      $0.disarmsAlarmsByHand = true
    }
    let value = String(repeating: "x", count: 10_000)
    await #expect(throws: ProposalError.noSpace) { try await fixture.put("k", value) }
    #expect(try await eventually { fixture.node.status.alarms.count == 1 })
    var configuration = fixture.node.configuration
    configuration.quotaBackendBytes = 1_000_000
    configuration.disarmsAlarmsByHand = false
    fixture.node.adjust(to: configuration)
    #expect(fixture.node.quota.limitBytes == 1_000_000)
    #expect(
      try await eventually { fixture.node.status.alarms.isEmpty })
    try await fixture.put("k", value)
    await fixture.node.stop()
  }

  @Test("History is compacted by the new rule")
  func compaction() async throws {
    let fixture = try NodeFixture()
    for number in 0..<20 { try await fixture.put("k", "\(number)") }
    var configuration = fixture.node.configuration
    configuration.autoCompaction = .periodic(retentionMilliseconds: 200)
    fixture.node.adjust(to: configuration)
    #expect(try await eventually { fixture.node.read { $0.keyspace.compactRevision } > 10 })
    await fixture.node.stop()
  }

  private final class Last: Sendable { let outlook = Mutex<MemberOutlook?>(nil) }

  @Test("The raft thread answers who leads")
  func leader() async throws {
    let fixture = try NodeFixture()
    let last = Last()
    let hasLeader = try await eventually {
      fixture.node.inquire { outlook in last.outlook.withLock { $0 = outlook } }
      return last.outlook.withLock { $0?.leader } == "n0"
    }
    #expect(hasLeader)
    #expect(last.outlook.withLock { $0?.isLeader == true && $0?.memberCount == 1 })
    await fixture.node.stop()
  }

  @Test("The opening reports its progress")
  func progress() async throws {
    let progress = OpeningProgress()
    let fixture = try NodeFixture { $0.progress = progress }
    for number in 0..<100 { try await fixture.put("k\(number)", "v") }
    try await fixture.restart()
    #expect(progress.snapshot.step == .applyingLog)
    await fixture.node.stop()
  }
}
