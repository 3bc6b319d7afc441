import Keyspace
import NodeCore
import PeerProtocol
import Primitives
import Raft
import StateMachine
import Testing

/// A member, alone or with another one, which votes for it and takes its entries. What the member writes in one turn is
/// durable in the next one.
private final class TestedMember {
  private let other: NodeID?
  private var core: MemberCore
  private var machine: StateMachine
  private var written: [Entry] = []
  var load = StoreLoad(isFull: false, isBlocked: false, isRelaxed: true, takesAlarmBack: true)

  init(with other: NodeID?) {
    self.other = other
    let voters = [1] + (other.map { [$0] } ?? [])
    let machine = StateMachine.genesis(
      clusterID: 7, members: voters.map { ClusterMember(id: $0, peerURLs: ["http://host\($0):2380"]) },
      membershipBytes: Membership(voters: voters).encodedBytes)
    let raft = RaftCore(
      configuration: Configuration(id: 1, preVote: false, checkQuorum: false), membership: Membership(voters: voters),
      recovered: HardState(term: 1, vote: 0, commit: 1), log: (1, 1, []), now: Instant(milliseconds: 0))
    let settings = MemberSettings(
      memberID: 1, session: 1, electionTimeoutMilliseconds: 1_000, heartbeatIntervalMilliseconds: 100)
    core = MemberCore(settings: settings, raft: raft, machine: machine, at: MonotonicTime(nanoseconds: 0))
    self.machine = machine
  }

  var leaseCount: Int { machine.leases.count }
  var isReady: Bool { core.isReady }

  /// The result of one turn.
  struct Outcome: Equatable {
    var answers: [Ticket] = []
    /// The number of entries that were handed to the log together.
    var writes = 0
    var mustGoOn = false
  }

  /// Applying takes half a millisecond of processor time.
  func turn(
    _ grants: (ticket: Ticket, leases: ClosedRange<LeaseID>)? = nil, taking events: [MemberEvent] = [],
    at microseconds: Int64
  ) -> Outcome {
    let now = MonotonicTime(nanoseconds: microseconds * 1_000)
    core.begin()
    if core.raft.role == .candidate { hear(.voteResponse(VoteResponse(isPreVote: false, isGranted: true)), at: now) }
    if let last = written.last {
      core.take(.persisted(index: last.index, term: last.term), at: now)
      hear(.appendResponse(.matched(last.index)), at: now)
    }
    written = []
    for event in events { core.take(event, at: now) }
    if let grants {
      let commands = grants.leases.map { Command.leaseGrant(id: $0, ttlMilliseconds: 500) }
      core.take(.proposal(commands, bytes: 100, ticket: grants.ticket), at: now)
    }
    core.advance(at: now, load: load)
    if core.upkeepIsDue(at: now) { core.upkeep(&machine, at: now, load: load) }
    written += core.takeParcel(at: now).persist.entries
    core.postponeStep()
    if !core.output.raft.commit.isEmpty {
      var events: [KeyspaceEvent] = []
      _ = core.apply(to: &machine, events: &events)
      core.noteApplying(
        took: 500_000, threadNanoseconds: 0, at: MonotonicTime(nanoseconds: now.nanoseconds + 500_000))
    }
    core.settle(at: now)
    written += core.takeParcel(at: now).persist.entries
    return Outcome(
      answers: core.output.answers.map(\.ticket), writes: written.count, mustGoOn: core.nextWake(after: now) <= now)
  }

  /// The other member says this, if there is one.
  private func hear(_ body: Message.Body, at now: MonotonicTime) {
    guard let other else { return }
    let message = Message(from: other, to: 1, term: core.raft.term, body: body)
    core.take(.received(.raft(message), from: other), at: now)
  }
}

/// The way of background work through the log of a member that serves callers.
@Suite struct BackgroundStepTests {
  private static let leases: ClosedRange<LeaseID> = 1...1_000
  /// All leases are due.
  private static let due: Int64 = 800_000

  /// - Parameter start: the time from which the others are counted. A member with another one leads only after the
  ///   longest election timeout.
  private static func member(with other: NodeID? = nil, from start: Int64 = 0) throws -> TestedMember {
    let member = TestedMember(with: other)
    for millisecond in 1...100 as ClosedRange<Int64> where !member.isReady {
      _ = member.turn(at: start + millisecond * 1_000)
    }
    try #require(member.isReady)
    _ = member.turn((1, leases), at: start + 150_000)
    #expect(member.turn(at: start + 151_000).answers == [1])
    try #require(member.leaseCount == leases.count)
    return member
  }

  @Test("Leases expire in one write with a request, and after its answer")
  func company() throws {
    let member = try Self.member()
    #expect(member.turn((2, 2_001...2_001), at: Self.due) == .init(writes: 2))
    #expect(member.turn(at: Self.due + 500) == .init(answers: [2], mustGoOn: true))
    #expect(member.leaseCount == Self.leases.count + 1, "the expiry waits for the answer")
    #expect(!member.turn(at: Self.due + 500).mustGoOn)
    #expect(member.leaseCount < Self.leases.count)
  }

  @Test("Background work leaves the last room before a commit to callers, and goes on afterwards")
  func nearlyFull() throws {
    let member = try Self.member()
    member.load.isNearlyFull = true
    let work = MemberEvent.backgroundProposal([.put(PutRequest("k", "v"))], bytes: 10, ticket: 9)
    #expect(member.turn((2, 2_001...2_001), taking: [work], at: Self.due) == .init(writes: 1))
    func answers(_ tenths: Range<Int64>) -> [Ticket] {
      tenths.flatMap { member.turn(at: Self.due + $0 * 100_000).answers }
    }
    #expect(answers(1..<200) == [2], "it waits for longer than a request may, without a time-out")
    #expect(member.leaseCount == Self.leases.count + 1)
    member.load.isNearlyFull = false
    #expect(answers(200..<300) == [9])
    #expect(member.leaseCount == 0)
  }

  @Test("On a full disk, background work takes the last room too")
  func fullDisk() throws {
    let member = try Self.member()
    (member.load.isNearlyFull, member.load.isBlocked) = (true, true)
    for tenth in Int64(0)..<100 { _ = member.turn(at: Self.due + tenth * 100_000) }
    #expect(member.leaseCount == 0)
  }

  @Test("The next leases that are due wait a little for a request", arguments: [true, false])
  func patience(isRequested: Bool) throws {
    let member = try Self.member()
    _ = member.turn((2, 2_001...2_001), at: Self.due)
    _ = member.turn(at: Self.due + 500)
    _ = member.turn(at: Self.due + 500)
    #expect(member.turn(at: Self.due + 2_000).writes == 0)
    if isRequested {
      #expect(member.turn((3, 2_002...2_002), at: Self.due + 2_100).writes == 2)
    } else {
      #expect(member.turn(at: Self.due + 3_100).writes == 1)
    }
  }

  @Test("While the leadership is being transferred, leases that are due wait without keeping the member busy")
  func transfer() throws {
    let start: Int64 = 2_000_000
    let member = try Self.member(with: 2, from: start)
    let due = start + Self.due
    #expect(member.turn(taking: [.transferLeadership(to: 2, ticket: 3)], at: due) == .init())
    #expect(member.leaseCount == Self.leases.count)
    // The other member does not take over within an election timeout.
    #expect(member.turn(at: due + 1_001_000) == .init(answers: [3], writes: 1))
  }
}
