import Keyspace
import NodeCore
import PeerProtocol
import Primitives
import Raft
import StateMachine
import Testing

/// Callers at a follower. The test plays the other members.
struct ForwardedCallersTests {
  private static let members: [NodeID] = [1, 2, 3]
  private static let now = MonotonicTime(nanoseconds: 1_000_000_000)

  private static func state() -> StateMachine {
    StateMachine.genesis(
      clusterID: 77, members: members.map { ClusterMember(id: $0, peerURLs: ["http://m\($0)"]) },
      membershipBytes: Membership(voters: members).encodedBytes)
  }

  private static func follower(with machine: StateMachine) -> MemberCore {
    let raft = RaftCore(
      configuration: Configuration(id: 2), membership: Membership(voters: members),
      recovered: HardState(term: machine.appliedTerm, vote: 0, commit: machine.appliedIndex),
      log: (snapshotIndex: machine.appliedIndex, snapshotTerm: machine.appliedTerm, entries: []),
      now: Instant(milliseconds: now.milliseconds))
    let settings = MemberSettings(
      memberID: 2, session: 5, electionTimeoutMilliseconds: 1_000, heartbeatIntervalMilliseconds: 100)
    return MemberCore(settings: settings, raft: raft, machine: machine, at: now)
  }

  /// One turn up to the point at which entries are applied.
  private static func turn(_ core: inout MemberCore, _ events: [MemberEvent]) -> Parcel {
    core.begin()
    for event in events { core.take(event, at: now) }
    core.advance(
      at: now, load: StoreLoad(isFull: false, isBlocked: false, isRelaxed: true, takesAlarmBack: true))
    return core.takeParcel(at: now)
  }

  private static func told(_ body: Message.Body) -> MemberEvent {
    .received(.raft(Message(from: 1, to: 2, term: 1, body: body)), from: 1)
  }

  @Test("Callers whose proposals are sent as one each get their own result")
  func results() throws {
    var machine = Self.state()
    var core = Self.follower(with: machine)
    _ = Self.turn(&core, [Self.told(.heartbeat(Heartbeat(commit: 0, readRound: 0)))])
    let tickets: [Ticket] = [11, 12, 13]
    let parcel = Self.turn(
      &core, tickets.map { .proposal([.put(PutRequest(Bytes("k\($0)"), "")), .tick], bytes: 50, ticket: $0) })
    let forwards = parcel.messages.compactMap { envelope -> ForwardedProposal? in
      if case .forward(let forward) = envelope.message { forward } else { nil }
    }
    let forward = try #require(forwards.first)
    #expect(forwards.count == 1 && forward.commands.count == 6)
    let pendingBefore = core.pendingCount
    #expect(pendingBefore == 3)

    let foreign = ForwardedPart(origin: ProposalOrigin(memberID: 3, session: 9, sequence: 1), commandCount: 1)
    let batch = CommandBatch(
      clock: .zero, commands: [.put(PutRequest("other", ""))] + forward.commands + [.tick],
      origins: [foreign, ForwardedPart(origin: forward.origin, commandCount: 6)])
    let previous = EntryID(index: machine.appliedIndex, term: machine.appliedTerm)
    let entry = Entry(index: previous.index + 1, term: 1, payload: .command(batch.encoded()))
    let append = AppendRequest(previous: previous, entries: [entry], commit: entry.index)
    _ = Self.turn(&core, [Self.told(.appendRequest(append))])
    _ = Self.turn(&core, [.persisted(index: entry.index, term: 1)])
    let revision = machine.keyspace.revision
    var events: [KeyspaceEvent] = []
    _ = core.apply(to: &machine, events: &events)

    let (answers, pendingAfter) = (core.output.answers, core.pendingCount)
    #expect(answers.map(\.ticket) == tickets)
    for (place, answer) in answers.enumerated() {
      #expect(try answer.result.get() == [.put(previous: nil, revision: revision + 2 + Int64(place)), .ticked])
    }
    #expect(pendingAfter == 0)
  }

  @Test("A follower refuses a proposal that no log record can hold, and forwards a large one that fits")
  func tooLarge() {
    func proposal(valueBytes: Int, ticket: Ticket) -> MemberEvent {
      let put = Command.put(PutRequest("k", Bytes([UInt8](repeating: 1, count: valueBytes))))
      return .proposal([put], bytes: put.approximateBytes, ticket: ticket)
    }
    var core = Self.follower(with: Self.state())
    _ = Self.turn(&core, [Self.told(.heartbeat(Heartbeat(commit: 0, readRound: 0)))])
    let parcel = Self.turn(
      &core,
      [
        proposal(valueBytes: Limits.maxPeerFrameBytes, ticket: 11),
        proposal(valueBytes: Limits.maxConfiguredRequestBytes, ticket: 12),
      ])
    let (answers, pendingCount, messageCount) = (core.output.answers, core.pendingCount, parcel.messages.count)
    #expect(answers.map(\.ticket) == [11])
    #expect(throws: ProposalError.requestTooLarge) { try answers.first?.result.get() }
    #expect(pendingCount == 1 && messageCount == 1)
  }

  @Test("A leader sends a new entry first to the member whose callers wait for it")
  func callersFirst() {
    var machine = Self.state()
    var core = Self.follower(with: machine)
    func told(_ body: Message.Body, by sender: NodeID) -> MemberEvent {
      .received(.raft(Message(from: sender, to: 2, term: 2, body: body)), from: sender)
    }
    // Member 1 has led and asks this one to take over.
    let vote = VoteResponse(isPreVote: false, isGranted: true)
    _ = Self.turn(
      &core,
      [
        Self.told(.heartbeat(Heartbeat(commit: 0, readRound: 0))), Self.told(.timeoutNow),
        told(.voteResponse(vote), by: 3),
      ])
    let first = machine.appliedIndex + 1
    let match = Message.Body.appendResponse(.matched(first))
    _ = Self.turn(&core, [.persisted(index: first, term: 2), told(match, by: 1), told(match, by: 3)])
    var events: [KeyspaceEvent] = []
    _ = core.apply(to: &machine, events: &events)
    core.settle(at: Self.now)
    let isReady = core.isReady
    #expect(isReady)

    let origin = ProposalOrigin(memberID: 3, session: 9, sequence: 1)
    let forward = ForwardedProposal(origin: origin, term: 2, commands: [.tick])
    let parcel = Self.turn(&core, [.received(.forward(forward), from: 3)])
    #expect(parcel.messages.map(\.to) == [3, 1])
  }
}
