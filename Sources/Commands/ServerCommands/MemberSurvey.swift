import ClusterNode
import CommandSupport
import HostSupport
import InsightCore
import PeerProtocol
import PeerTransport
import Primitives
import Raft
import StateMachine
import Wire

/// Asks all members how far they are and tests whether they can write, for `doctor`.
struct MemberSurvey: Sendable {
  private static let answerTimeout = Duration.seconds(3)
  private static let firstPause = Duration.milliseconds(5)
  private static let longestPause = Duration.milliseconds(250)

  private enum Reply {
    case tested(TestWrite)
    case failure(String?)

    var test: TestWrite? { if case .tested(let test) = self { test } else { nil } }
  }

  let node: Node
  let peers: PeerTransport?
  let ask: @Sendable (_ url: String) async -> Result<Testimony, CommandFailure>

  private var takesProposals: Bool { node.status.leaderID != 0 && !node.isCorrupt }

  func members() async -> [Checkup.Member] {
    let members = node.members
    let before = node.status
    let tookProposals = takesProposals
    let replies = await replies(of: members)
    let committed = replies.values.compactMap { $0.test?.latest.applied }.max() ?? 0
    let linked = Set(peers?.status.filter(\.isUrgentConnected).map(\.id) ?? [])
    return members.map { member in
      let alarms = before.alarms.filter { alarm in
        (members.first { $0.id == alarm.memberID }?.id ?? before.memberID) == member.id
      }
      var surveyed = Checkup.Member(
        name: member.name.isEmpty ? hexadecimal(member.id) : member.name, isLearner: member.isLearner, lag: nil,
        alarms: alarms.map { $0.kind == .noSpace ? "NOSPACE" : "CORRUPT" })
      surveyed.isLinked = linked.contains(member.id)
      switch replies[member.id] ?? .failure(nil) {
      case .tested(let test):
        // This member's index is from before all answers, so a slow answer makes no other member seem behind.
        surveyed.lag = max(0, Int64(before.appliedIndex) - Int64(test.latest.applied))
        surveyed.testWrite = test.outcome(takesProposals: tookProposals)
      case .failure(let problem):
        surveyed.problem = problem
        surveyed.testWrite = .unconfirmed
      }
      if member.id == before.memberID { surveyed.lag = max(0, Int64(committed) - Int64(node.status.appliedIndex)) }
      return surveyed
    }
  }

  private func replies(of members: [ClusterMember]) async -> [NodeID: Reply] {
    let ownID = node.identity.memberID
    return await withTaskGroup(of: (NodeID, Reply).self) { group in
      group.addTask { (ownID, await ownReply()) }
      for member in members where member.id != ownID {
        for url in member.peerURLs { group.addTask { (member.id, await reply(of: member.id, at: url)) } }
      }
      var replies: [NodeID: Reply] = [:]
      for await (id, reply) in group where replies[id]?.test == nil { replies[id] = reply }
      return replies
    }
  }

  private func ownReply() async -> Reply {
    let look: @Sendable () async -> Testimony.Log? = { await node.ownTestimony()?.log }
    guard case let log?? = await within(Self.answerTimeout, look) else { return .failure(nil) }
    return .tested(await testWrite(from: log, look))
  }

  private func reply(of id: NodeID, at url: String) async -> Reply {
    switch await within(Self.answerTimeout, { await ask(url) }) {
    case nil:
      let delay = (try? PeerURL(url)).flatMap { HostLookup.delay(of: $0.host) }
      return .failure(delay ?? "\(url) does not answer")
    case .failure(let failure)?: return .failure(failure.description)
    case .success(let testimony)?:
      guard let log = testimony.log, log.witness == id else { return .failure(nil) }
      return .tested(await testWrite(from: log) { try? await ask(url).get().log })
    }
  }

  /// Each member gets an entry of its own, so that none waits for the first answer of another.
  private func testWrite(from log: Testimony.Log, _ look: @escaping @Sendable () async -> Testimony.Log?) async
    -> TestWrite
  {
    var test = TestWrite(from: log.position, at: monotonicMilliseconds())
    if takesProposals {
      // The member's log shows what becomes of it.
      node.propose([.tick]) { _ in }
    } else if !log.position.hasWaitingEntries {
      return test
    }
    let deadline = ContinuousClock.now + .milliseconds(TestWrite.patienceMilliseconds)
    var pause = Self.firstPause
    while !test.hasPassed, ContinuousClock.now < deadline, (try? await Task.sleep(for: pause)) != nil {
      pause = min(pause * 2, Self.longestPause)
      let timeout = max(deadline - ContinuousClock.now, Self.longestPause)
      if case let later?? = await within(timeout, look) { test.note(later.position, at: monotonicMilliseconds()) }
    }
    return test
  }
}

extension Testimony.Log {
  fileprivate var position: TestWrite.Position {
    TestWrite.Position(last: last.index, durable: durableIndex, applied: appliedIndex)
  }
}
