import Keyspace
import Primitives
import Raft
import ShortForm
import StateMachine
import Testing

/// Checks what the oracle considers too early: an expiry before the lease's time, but not the end of a revoked lease.
@Suite("Simulator: the leases' oracle", .long)
struct LeaseOracleTests {
  private static let lease: LeaseID = 4
  private static let ttlMilliseconds: Int64 = 2_000

  private var oracle = Oracle()
  private var machine = StateMachine()

  /// Applies entries on the first member to do so; the leader has stamped them with the given lease clock in
  /// milliseconds.
  private mutating func apply(_ commands: [(clock: Int64, Command)], atMilliseconds moment: Int64) throws {
    var entries: [Entry] = []
    for (clock, command) in commands {
      let batch = CommandBatch(clock: LeaseClock(milliseconds: clock), commands: [command])
      let index = max(machine.appliedIndex, 1) + 1
      var results: [CommandResult] = []
      var events: [KeyspaceEvent] = []
      machine.apply(batch, index: index, term: 1, results: &results, events: &events)
      entries.append(Entry(index: index, term: 1, payload: .command(batch.encoded())))
    }
    oracle.applied(entries, [], at: 1, machine, trueTime: moment * World.millisecond)
  }

  private mutating func acknowledge(askedAtMilliseconds moment: Int64) {
    oracle.alive(Self.lease, ttlMilliseconds: Self.ttlMilliseconds, asked: moment * World.millisecond)
  }

  private mutating func grant() throws {
    try apply([(0, .leaseGrant(id: Self.lease, ttlMilliseconds: Self.ttlMilliseconds))], atMilliseconds: 0)
    acknowledge(askedAtMilliseconds: 0)
  }

  /// The leader's disk is slow, so it has applied neither the renewal nor the revocation when it finds the lease due.
  @Test("An expiry after a revocation does not count as a second end")
  mutating func revoked() throws {
    try grant()
    try apply(
      [(1_700, .leaseRenew(ids: [Self.lease])), (1_900, .leaseRevoke(id: Self.lease))], atMilliseconds: 1_950)
    acknowledge(askedAtMilliseconds: 1_700)
    try apply([(2_001, .leaseExpire(ids: [Self.lease]))], atMilliseconds: 2_100)
    #expect(oracle.violations == [])
    #expect(oracle.expiryCount == 0)
  }

  @Test("The oracle detects a fast lease clock")
  mutating func early() throws {
    try grant()
    try apply([(1_700, .leaseRenew(ids: [Self.lease]))], atMilliseconds: 1_750)
    acknowledge(askedAtMilliseconds: 1_700)
    try apply([(3_700, .leaseExpire(ids: [Self.lease]))], atMilliseconds: 2_100)
    #expect(oracle.violations == ["lease 4 expires 1600 ms early"])
  }
}
