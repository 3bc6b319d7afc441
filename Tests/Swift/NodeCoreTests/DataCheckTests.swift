import NodeCore
import PeerProtocol
import Primitives
import Raft
import StateMachine
import Testing

/// The verdicts for member 1. All entries except the first have the term 2.
struct DataCheckTests {
  private static let start = MonotonicTime(nanoseconds: 0)
  private static let later = start.advanced(byMilliseconds: 1_000)

  private func entry(_ index: LogIndex) -> EntryID { EntryID(index: index, term: min(index, 2)) }

  private func cluster(size: NodeID, hasServed: Bool) -> ClusterState {
    let members = (1...size).map { ClusterMember(id: $0, peerURLs: [], clientURLs: hasServed ? ["http://c:1"] : []) }
    return ClusterState(id: 7, members: members, membershipBytes: Membership(voters: Array(1...size)).encodedBytes)
  }

  private func witness(
    _ id: NodeID, last: LogIndex, leads: Bool = false, acknowledged: LogIndex = 0
  ) -> Testimony.Log? {
    Testimony.Log(
      witness: id, term: entry(last).term, leads: leads, last: entry(last), appliedIndex: last,
      acknowledged: entry(acknowledged), durableIndex: last)
  }

  /// - Parameter answers: nil for an answer without a log.
  private func verdict(
    _ origin: DataOrigin, last: LogIndex, size: NodeID = 3, isListed: Bool = true, _ answers: [NodeID: Testimony.Log?],
    unreachable: [NodeID] = [], at now: MonotonicTime = start
  ) throws -> DataCheck.Verdict {
    let own = DataCheck.Holdings(
      term: entry(last).term, last: entry(last), commitIndex: last, appliedIndex: last,
      membership: Membership(voters: Array(1...size)), cluster: cluster(size: size, hasServed: last > 1))
    var check = DataCheck(of: 1, origin, own, patienceEnd: Self.later)
    for (id, log) in answers {
      let sent = Testimony(cluster: cluster(size: size, hasServed: isListed), log: log)
      let received = try Testimony(decoding: sent.encoded)
      #expect(received == sent)
      check.note(received, from: id)
    }
    for id in unreachable { check.note(nil, from: id) }
    return check.verdict(at: now)
  }

  @Test("One witness proves that an empty member has run before")
  func emptied() throws {
    #expect(try verdict(.unconfirmed, last: 1, [2: witness(2, last: 9)]) == .lost(.emptied))
  }

  @Test("A remembered acknowledgement proves an older directory", arguments: [DataOrigin.own, .unconfirmed])
  func rolledBack(origin: DataOrigin) throws {
    let found = try verdict(origin, last: 5, [2: witness(2, last: 9, acknowledged: 6)])
    #expect(found == .lost(.rolledBack(last: 5, acknowledged: 6)))
    #expect(try verdict(origin, last: 6, [2: witness(2, last: 9, acknowledged: 6)]) == .open)
  }

  @Test("A cluster that began anew with the same terms is recognized")
  func diverged() throws {
    #expect(try verdict(.own, last: 9, [2: witness(2, last: 5, leads: true)]) == .lost(.diverged(at: 9)))
    #expect(try verdict(.own, last: 9, isListed: false, [2: witness(2, last: 12)]) == .lost(.diverged(at: 9)))
    #expect(try verdict(.own, last: 9, isListed: false, [2: witness(2, last: 5)]) == .open)
  }

  @Test("A member with its own data tries each witness once, and not for long")
  func own() throws {
    #expect(try verdict(.own, last: 5, [:], unreachable: [2]) == .open)
    #expect(try verdict(.own, last: 5, [:], unreachable: [2, 3]) == .trusted)
    #expect(try verdict(.own, last: 5, [:], at: Self.later) == .trusted)
  }

  @Test("A copy waits for all other voters, or for a quorum with the leader")
  func copy() throws {
    let bounded = DataCheck.Verdict.bounded(latestTerm: 2, newest: entry(9))
    #expect(try verdict(.unconfirmed, last: 5, [2: witness(2, last: 5)], unreachable: [3], at: Self.later) == .open)
    #expect(try verdict(.unconfirmed, last: 5, [2: witness(2, last: 5), 3: witness(3, last: 9)]) == bounded)
    var answers = [2: witness(2, last: 9), 3: witness(3, last: 7), 4: witness(4, last: 7)] as [NodeID: Testimony.Log?]
    #expect(try verdict(.unconfirmed, last: 5, size: 5, answers, unreachable: [5]) == .open)
    answers[2] = witness(2, last: 9, leads: true)
    #expect(try verdict(.unconfirmed, last: 5, size: 5, answers) == bounded)
  }

  @Test("A quorum of empty members forms a cluster, but no empty member completes the quorum of an established one")
  func firstStart() throws {
    func first(_ answers: [NodeID: Testimony.Log?], unreachable: [NodeID]) throws -> DataCheck.Verdict {
      try verdict(.unconfirmed, last: 1, isListed: false, answers, unreachable: unreachable, at: Self.later)
    }
    #expect(try first([:], unreachable: [2, 3]) == .open)
    #expect(try first([2: witness(2, last: 1)], unreachable: []) == .open, "the third one may remember")
    #expect(try first([2: witness(2, last: 1)], unreachable: [3]) == .bounded(latestTerm: 1, newest: entry(1)))
    #expect(try first([2: nil], unreachable: [3]) == .open, "an answer without a log does not count")
    #expect(try first([2: witness(2, last: 2)], unreachable: [3]) == .open)
  }
}
