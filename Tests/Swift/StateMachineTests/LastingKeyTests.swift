import Keyspace
import Primitives
import StateMachine
import Testing

@Suite("Lasting keys")
struct LastingKeyTests {
  /// `r/a` is on lease 1 with a TTL of 100 ms, granted at 0.
  private static func log() -> Log {
    var log = Log()
    log.at(0, .lastingKeys(below: "r/"), .grant(1, 100), .put("r/a", lease: 1))
    return log
  }

  private static func due(_ log: Log) -> [DueKey] { log.machine.dueKeys(limit: 10) }

  @Test("stay on their lease after its deadline, and are due by the clock of the applied entries")
  func due() {
    var log = Self.log()
    log.at(0, .grant(2, 100), .put("x", lease: 2))
    #expect(log.due(at: 900) == [2], "the leader expires only the other lease")
    #expect(log.machine.makesKeysDue(LeaseClock(milliseconds: 101)))
    #expect(!log.machine.makesKeysDue(LeaseClock(milliseconds: 100)))
    log.at(100, .tick)
    #expect(Self.due(log) == [])
    log.at(103, .tick)
    #expect(Self.due(log) == [DueKey(key: "r/a", lease: 1, overdueMilliseconds: 3)])
    #expect(!log.machine.makesKeysDue(LeaseClock(milliseconds: 900)))
    #expect(log.keys(of: 1) == ["r/a"])
  }

  @Test("can be renewed until they are due, and not after that")
  func renewal() {
    var log = Self.log()
    #expect(log.at(100, .leaseRenew(ids: [1])) == [.leasesRenewed([100], revision: 2)])
    #expect(log.at(201, .leaseRenew(ids: [1])) == [.leasesRenewed([0], revision: 2)])
    #expect(Self.due(log).map(\.key) == ["r/a"])
    // Other keys can be renewed until they are expired.
    log.at(201, .grant(2, 100), .put("x", lease: 2))
    #expect(log.at(900, .leaseRenew(ids: [2])) == [.leasesRenewed([100], revision: 3)])
  }

  @Test(
    "end their lease when they leave it",
    arguments: [
      .put("r/a"), .delete("r/a"), .delete(DeleteRequest(.prefix("r"))),
      .putUnchanged(PutUnchangedRequest(items: [.init("r/a", modRevision: 2, value: "")])),
      .deleteUnchanged(DeleteUnchangedRequest(items: [.init("r/a", modRevision: 2)])),
      .transaction(TransactionRequest(success: [.put(PutRequest("r/a", ""))])),
    ] as [Command])
  func leaving(_ command: Command) {
    var log = Self.log()
    log.at(150, command)
    #expect(log.machine.leases.count == 0)
    #expect(Self.due(log) == [])
    #expect(log.machine.leases.violation == nil)
  }

  @Test("take a new lease in one step")
  func moving() {
    var log = Self.log()
    let put = TransactionRequest(
      comparisons: [Comparison(.single("r/a"), .equal, .modRevision(2))],
      success: [.put(PutRequest("r/a", "", lease: 3))])
    log.at(150, .grantAndTransact(grants: [LeaseGrant(id: 3, ttlMilliseconds: 40)], request: put))
    #expect(log.machine.leases.ids == [3])
    #expect(Self.due(log) == [])
    log.at(191, .tick)
    #expect(Self.due(log) == [DueKey(key: "r/a", lease: 3, overdueMilliseconds: 1)])
  }

  @Test("may leave their lease and come back within one transaction")
  func comingBack() {
    var log = Self.log()
    log.at(
      0,
      .transaction(
        TransactionRequest(success: [.delete(DeleteRequest(.single("r/a"))), .put(PutRequest("r/b", "", lease: 1))])))
    #expect(log.keys(of: 1) == ["r/b"])
    log.at(150, .tick)
    #expect(Self.due(log).map(\.key) == ["r/b"])
  }

  @Test("leave other keys of their lease to its end")
  func company() {
    var log = Self.log()
    log.at(0, .put("x", lease: 1))
    log.at(150, .put("r/a"))
    #expect(log.keys(of: 1) == ["x"])
    #expect(log.due(at: 150) == [1])
    log.at(150, .leaseExpire(ids: [1]))
    #expect(log.story == ["5 expired x"])
  }

  @Test("stay without a lease when it is revoked, with their value")
  func revoked() {
    var log = Self.log()
    log.at(0, .put("x", lease: 1))
    #expect(log.at(50, .leaseRevoke(id: 1)) == [.leaseRevoked(revision: 4)])
    #expect(log.story == ["4 put r/a", "4 revoked x"])
    let record = log.machine.keyspace.currentRecord("r/a")
    #expect(record?.lease == 0 && record?.value == "value" && record?.version == 2)
    #expect(log.machine.leases.count == 0)
  }

  @Test("include those that were on a lease before")
  func early() throws {
    var log = Log()
    log.at(0, .grant(1, 100), .put("r/a", lease: 1), .grant(2, 100), .put("x", lease: 2), .lastingKeys(below: "r/"))
    log.at(150, .tick)
    #expect(log.due(at: 150) == [2])
    #expect(Self.due(log).map(\.key) == ["r/a"])
    #expect(log.machine.leases.violation == nil)
    #expect(try StateMachine(decoding: log.machine.encoded()).dueKeys(limit: 10) == Self.due(log))
  }

  /// The sidecar writes in the same entry that they last. Without that, it would go on with the other form.
  @Test("do not begin while puts are refused", arguments: [Alarm.Kind.noSpace, .corrupt])
  func refused(_ kind: Alarm.Kind) {
    var log = Log()
    log.at(0, .alarm(.activate, Alarm(memberID: 1, kind: kind)))
    let error: CommandError = kind == .noSpace ? .noSpace : .corrupt
    #expect(log.at(0, .lastingKeys(below: "r/")) == [.refused(error)])
    #expect(log.machine.lastingPrefixes == [])
  }

  @Test("are known after a restart and to a member that receives the state")
  func restored() throws {
    var log = Self.log()
    log.at(150, .tick)
    let bytes = log.machine.encoded()
    #expect(bytes[4] == 5)
    let restored = try StateMachine(decoding: bytes)
    #expect(restored.lastingPrefixes == ["r/"])
    #expect(restored.dueKeys(limit: 1) == Self.due(log))
    #expect(restored.encoded() == bytes)
  }
}
