import Primitives
import Raft
import Testing

/// A member whose disk has not kept what it had synced. Its log has the entries 3 to 5 of term 2; 4 is committed.
struct DataLossTests {
  private var core = RaftCore(
    configuration: Configuration(id: 1, checkQuorum: false), membership: Membership(voters: [1, 2, 3]),
    recovered: HardState(term: 2, vote: 0, commit: 4),
    log: (snapshotIndex: 2, snapshotTerm: 2, entries: (3...5).map { Entry(index: $0, term: 2, payload: .empty) }),
    now: Instant(milliseconds: 0))

  @discardableResult
  private mutating func step(_ event: Event, at milliseconds: Int64 = 1) -> Output {
    var output = Output()
    core.step(event, at: Instant(milliseconds: milliseconds), into: &output)
    return output
  }

  @discardableResult
  private mutating func receive(_ body: Message.Body, term: Term = 3) -> Output {
    step(.received(Message(from: 2, to: 1, term: term, body: body)))
  }

  private func append(after index: LogIndex, _ terms: [Term]) -> Message.Body {
    let entries = terms.enumerated().map { Entry(index: index + 1 + LogIndex($0), term: $1, payload: .empty) }
    return .appendRequest(AppendRequest(previous: EntryID(index: index, term: 2), entries: entries, commit: 0))
  }

  private mutating func grantsVote(to last: EntryID, term: Term) -> Bool {
    !receive(.voteRequest(VoteRequest(isPreVote: false, last: last)), term: term).sendAfterPersist.isEmpty
  }

  @Test("A heartbeat that commits beyond the log proves a loss, and is not answered")
  mutating func heartbeat() {
    #expect(receive(.heartbeat(Heartbeat(commit: 5, readRound: 0))).loss == nil)
    let output = receive(.heartbeat(Heartbeat(commit: 6, readRound: 0)))
    #expect(output.loss == .rolledBack(last: 5, acknowledged: 6))
    #expect(output.sendNow.isEmpty)
  }

  @Test("A leader's entry in the place of a committed one proves another history")
  mutating func divergence() {
    #expect(receive(append(after: 2, [2, 3])).loss == .diverged(at: 4))
    #expect(receive(append(after: 0, [3])).loss == .diverged(at: 1))
    let mark = SnapshotMark(last: EntryID(index: 3, term: 3), membership: Membership(voters: [1, 2, 3]))
    #expect(receive(.snapshot(mark)).loss == .diverged(at: 3))
    #expect(receive(append(after: 2, [2, 2, 3])).loss == nil)
    #expect(receive(append(after: 4, [3])).loss == nil)
  }

  @Test("A member that may have forgotten votes only in later terms, and only for logs as new as its witnesses'")
  mutating func votes() {
    let newest = EntryID(index: 7, term: 3)
    core.assumeForgotten(latestTerm: 4, newest: newest)
    #expect(step(.tick, at: 10_000).sendNow.isEmpty, "it does not campaign")
    let granted = [
      grantsVote(to: newest, term: 4), grantsVote(to: EntryID(index: 6, term: 3), term: 5),
      grantsVote(to: newest, term: 6),
    ]
    #expect(granted == [false, false, true])
    receive(append(after: 5, [3, 3]), term: 6)
    #expect(!core.hasRecoveredForgotten)
    step(.persisted(index: 7, term: 3))
    #expect(core.hasRecoveredForgotten)
  }

  @Test("A leader remembers committed acknowledgements after it has stepped down")
  mutating func memory() {
    step(.tick, at: 10_000)
    for isPreVote in [true, false] { receive(.voteResponse(VoteResponse(isPreVote: isPreVote, isGranted: true))) }
    receive(.appendResponse(.matched(6)))
    #expect(core.acknowledged(by: 2) == EntryID(index: 4, term: 2), "a later leader may remove the others")
    step(.persisted(index: 6, term: 3))
    receive(.heartbeat(Heartbeat(commit: 0, readRound: 0)), term: 4)
    #expect(core.acknowledged(by: 2) == EntryID(index: 6, term: 3))
    #expect(core.acknowledged(by: 3) == nil)
  }
}
