import CoordinationCore
import Primitives
import Testing

private func at(_ milliseconds: Int64) -> MonotonicTime { MonotonicTime(nanoseconds: milliseconds * 1_000_000) }

/// A candidate and the actions that it has requested.
private struct Stand {
  var candidate = Candidate(heldUntil: at(1_000))
  var actions: [Candidate.Action] = []

  mutating func start() { candidate.start(at: at(0), &actions) }
  /// Answers the last request.
  mutating func answer(_ answer: Candidate.Answer, at now: Int64 = 10) {
    guard case .ask(_, let number)? = actions.last else { return }
    candidate.answered(answer, number: number, at: at(now), &actions)
  }
}

@Suite("Coordination: a candidacy") struct CandidateTests {
  @Test("A single candidate leads until its deadline, and its token is the creation revision")
  func alone() {
    var stand = Stand()
    stand.start()
    stand.answer(.enqueued(revision: 7))
    #expect(stand.candidate.token(at: at(10)) == nil)
    stand.answer(.first)
    #expect(
      stand.actions == [
        .ask(.enqueue, number: 1), .ask(.look(revision: 7), number: 2), .hold(token: 7),
      ])
    #expect(stand.candidate.token(at: at(999)) == 7)
    #expect(stand.candidate.token(at: at(1_000)) == nil, "asked at the deadline, before any tick")
    stand.candidate.renewed(until: at(2_000), at: at(900), &stand.actions)
    #expect(stand.candidate.token(at: at(1_500)) == 7)
    stand.candidate.tick(at: at(2_000), &stand.actions)
    #expect(stand.actions.last == .end(.overdue) && stand.candidate.end == .overdue)
  }

  @Test("A candidate waits for its predecessor and then looks again")
  func behind() {
    var stand = Stand()
    stand.start()
    stand.answer(.enqueued(revision: 9))
    stand.answer(.behind(key: [1], storeRevision: 9))
    stand.answer(.predecessorGone)
    stand.answer(.behind(key: [2], storeRevision: 12))
    stand.answer(.predecessorGone)
    stand.answer(.first)
    #expect(
      stand.actions == [
        .ask(.enqueue, number: 1), .ask(.look(revision: 9), number: 2), .ask(.await(key: [1], from: 10), number: 3),
        .ask(.look(revision: 9), number: 4), .ask(.await(key: [2], from: 13), number: 5),
        .ask(.look(revision: 9), number: 6), .hold(token: 9),
      ])
  }

  @Test("A candidate can wait longer than its TTL if its lease is renewed")
  func longWait() {
    var stand = Stand()
    stand.start()
    stand.answer(.enqueued(revision: 9))
    stand.answer(.behind(key: [1], storeRevision: 9))
    stand.candidate.renewed(until: at(61_000), at: at(60_000), &stand.actions)
    stand.answer(.predecessorGone, at: 60_000)
    stand.answer(.first, at: 60_010)
    #expect(stand.actions.last == .hold(token: 9) && stand.candidate.token(at: at(60_020)) == 9)
    // The holder has lost the place when its end has passed, even if the lease is still alive.
    stand.candidate.renewed(until: at(70_000), at: at(61_500), &stand.actions)
    #expect(stand.candidate.end == .overdue)
  }

  @Test("Late answers change nothing, and a failed request is repeated")
  func late() {
    var stand = Stand()
    stand.start()
    stand.answer(.failed)
    #expect(stand.actions == [.ask(.enqueue, number: 1), .ask(.enqueue, number: 2)])
    stand.candidate.answered(.enqueued(revision: 5), number: 1, at: at(20), &stand.actions)
    #expect(stand.actions.count == 2)
    stand.answer(.enqueued(revision: 5))
    stand.answer(.first, at: 1_000)
    #expect(stand.actions.last == .end(.overdue), "first, but too late to rely on the lease")
    #expect(stand.candidate.token(at: at(500)) == nil, "an end is final, whatever time it is")
  }

  @Test(
    "The end of a candidacy is reported once, as the last event",
    arguments: [Candidate.Answer.leaseGone, .absent])
  func ends(_ answer: Candidate.Answer) {
    var stand = Stand()
    stand.start()
    stand.answer(.enqueued(revision: 5))
    stand.answer(answer)
    let count = stand.actions.count
    #expect(stand.actions.last == .end(answer == .absent ? .keyGone : .leaseGone))
    stand.candidate.keyDeleted(&stand.actions)
    stand.candidate.leave(&stand.actions)
    stand.candidate.leaseLost(isOverdue: true, &stand.actions)
    stand.candidate.tick(at: at(5_000), &stand.actions)
    #expect(stand.actions.count == count)
  }
}
