import NodeCore
import Primitives
import StateMachine
import Testing

/// Checks when waiting proposals are sent, depending on the leader's open entries, on a simulated clock.
@Suite struct ProposalBatchingTests {
  /// One check of the waiting proposals.
  private struct Look {
    var waiting = 1
    var bytes = 100
    var open: UInt64
    /// Callers of the open entries.
    var callers = 0
    var at: Int64 = 0
  }

  private static let moment = ProposalBatching.maxNanoseconds

  /// For each check, the time until which the proposals may continue to wait; nil if they are sent.
  private func gather(_ looks: Look...) -> [Int64?] {
    var gathering = ProposalBatching()
    return looks.map { look in
      let proposals = (0..<look.waiting).map { ticket in
        Proposal(
          commands: [.tick], bytes: look.bytes, source: .local(UInt64(ticket)),
          deadline: MonotonicTime(nanoseconds: .max))
      }
      let goesOn = gathering.goesOn(
        proposals, openEntries: look.open, openCallers: look.callers, at: MonotonicTime(nanoseconds: look.at))
      #expect(goesOn == (gathering.end != nil))
      return gathering.end?.nanoseconds
    }
  }

  @Test("At most two entries are in progress, and further proposals wait")
  func untilCommitted() {
    #expect(gather(Look(open: 0), Look(open: 1)) == [nil, nil])
    let looks = gather(Look(open: 2), Look(waiting: 9, open: 2, at: 1_000), Look(waiting: 9, open: 1, at: 2_000))
    #expect(looks == [Self.moment, Self.moment, nil])
  }

  @Test("The second entry in progress is as large as the first")
  func balanced() {
    #expect(gather(Look(open: 1, callers: 1), Look(waiting: 9, open: 1, callers: 9)) == [nil, nil])
    let looks = gather(Look(waiting: 8, open: 1, callers: 9, at: 1), Look(waiting: 9, open: 1, callers: 9, at: 2))
    #expect(looks == [1 + Self.moment, nil])
    #expect(gather(Look(open: 0, callers: 9)) == [nil], "nothing is in progress")
  }

  @Test("With slow commits, proposals wait only for a moment")
  func noLongerThanAMoment() {
    let looks = gather(
      Look(open: 9, at: 5), Look(waiting: 2, open: 9, at: 900_000), Look(waiting: 2, open: 9, at: 5 + Self.moment),
      Look(open: 10, at: 5 + Self.moment))
    #expect(looks == [5 + Self.moment, 5 + Self.moment, nil, 5 + 2 * Self.moment], "the next ones have their own")
  }

  @Test("Many callers wait longer for a commit, but not forever")
  func crowded() {
    let long = ProposalBatching.maxCrowdedNanoseconds
    let few = ProposalBatching.manyCallers - 2
    let looks = gather(
      Look(open: 2, callers: few), Look(waiting: 2, open: 2, callers: few, at: 1_000),
      Look(waiting: 9, open: 1, callers: few, at: Self.moment), Look(waiting: 9, open: 1, callers: few, at: long))
    #expect(looks == [Self.moment, long, long, nil])
  }

  @Test("Proposals wait only while entries are in progress, and large batches never")
  func much() {
    #expect(gather(Look(waiting: 0, open: 9)) == [nil])
    let half = ProposalBatching.maxBytes / 2
    #expect(gather(Look(bytes: half, open: 9), Look(waiting: 2, bytes: half, open: 9)) == [Self.moment, nil])
  }
}
