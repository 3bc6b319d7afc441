import NodeCore
import Primitives
import Raft
import Testing

/// Checks which messages wait for a later one, and for how long, on a simulated clock.
@Suite struct PatientMessagesTests {
  private var patient = PatientMessages()

  private static func at(_ milliseconds: Int64) -> MonotonicTime {
    MonotonicTime(nanoseconds: milliseconds * 1_000_000)
  }

  private static func append(_ entryCount: LogIndex = 0, commit: LogIndex, to peer: NodeID, term: Term = 3) -> Message {
    let entries = (0..<entryCount).map { Entry(index: commit + 1 + $0, term: term, payload: .empty) }
    let request = AppendRequest(previous: EntryID(index: commit, term: term), entries: entries, commit: commit)
    return Message(from: 1, to: peer, term: term, body: .appendRequest(request))
  }

  private static func acknowledgement(_ index: LogIndex, term: Term = 3) -> Message {
    Message(from: 2, to: 1, term: term, body: .appendResponse(.matched(index)))
  }

  /// The messages that leave.
  private mutating func send(
    _ messages: [Message], at milliseconds: Int64, term: Term = 3, awaitedBy members: [NodeID] = []
  ) -> [Message] {
    var messages = messages
    patient.sift(&messages, term: term, at: Self.at(milliseconds)) { members.contains($0) }
    return messages
  }

  private mutating func acknowledge(_ indices: LogIndex..., at milliseconds: Int64, term: Term = 3) -> [Message] {
    var messages = indices.map { Self.acknowledgement($0, term: term) }
    patient.siftAcknowledgements(&messages, term: term, at: Self.at(milliseconds))
    return messages
  }

  @Test("The commit index travels with the next entry, or alone after a moment")
  mutating func news() {
    #expect(send([Self.append(commit: 5, to: 2), Self.append(commit: 5, to: 3)], at: 10) == [])
    #expect(patient.nextDue == Self.at(10 + PatientMessages.newsMilliseconds))
    let entry = Self.append(1, commit: 5, to: 2)
    #expect(send([entry], at: 10) == [entry])
    #expect(send([Self.append(commit: 6, to: 3)], at: 10) == [], "the newest replaces the one before")
    #expect(send([], at: 10 + PatientMessages.newsMilliseconds) == [Self.append(commit: 6, to: 3)])
    #expect(patient.nextDue == nil)
  }

  @Test("An append with entries of the same turn replaces the news of the commit")
  mutating func sameTurn() {
    let entry = Self.append(2, commit: 5, to: 2)
    #expect(send([Self.append(commit: 5, to: 2), entry], at: 10, awaitedBy: [2]) == [entry])
    #expect(patient.nextDue == nil)
  }

  @Test("A member whose callers or readers wait learns of the commit at once")
  mutating func awaited() {
    let news = Self.append(commit: 5, to: 2)
    #expect(send([news], at: 10, awaitedBy: [2]) == [news])
    #expect(send([news], at: 20) == [])
    #expect(send([], at: 20, awaitedBy: [3]) == [])
    #expect(send([], at: 20, awaitedBy: [2]) == [news], "a caller waits for an entry that this disk has only now")
    #expect(send([news], at: 30) == [])
    let answer = Message(from: 1, to: 2, term: 3, body: .readResponse(context: 7, index: 5))
    #expect(send([answer], at: 30) == [answer, news])
  }

  @Test("Everything else leaves at once and in order")
  mutating func others() {
    let messages = [
      Message(from: 1, to: 2, term: 3, body: .heartbeat(Heartbeat(commit: 5, readRound: 1))),
      Self.append(1, commit: 5, to: 2), Self.append(1, commit: 6, to: 2),
      Self.append(commit: 4, to: 2, term: 2),
    ]
    #expect(send(messages, at: 10) == messages)
    var held = [Message(from: 1, to: 2, term: 3, body: .voteResponse(VoteResponse(isPreVote: false, isGranted: true)))]
    let vote = held
    patient.siftAcknowledgements(&held, term: 3, at: Self.at(10))
    #expect(held == vote)
  }

  @Test("New acknowledgements leave at once, and the last of them includes the others")
  mutating func acknowledgements() {
    #expect(acknowledge(0, at: 10) == [Self.acknowledgement(0)])
    #expect(acknowledge(1, at: 10) == [Self.acknowledgement(1)])
    #expect(acknowledge(2, 4, 3, at: 10) == [Self.acknowledgement(4)])
    #expect(patient.nextDue == nil)
  }

  @Test("A repeated acknowledgement waits for the next one, but not forever")
  mutating func repetition() {
    let wait = PatientMessages.repetitionMilliseconds
    _ = acknowledge(4, at: 10)
    #expect(acknowledge(4, at: 10) == [])
    #expect(patient.nextDue == Self.at(10 + wait))
    #expect(acknowledge(5, at: 12) == [Self.acknowledgement(5)])
    #expect(patient.nextDue == nil)
    #expect(acknowledge(5, at: 20) == [])
    #expect(acknowledge(3, at: 20 + wait) == [Self.acknowledgement(5)], "it says as much as the last one")
    #expect(acknowledge(at: 20 + 2 * wait) == [])
  }

  @Test("A new term begins anew")
  mutating func terms() {
    _ = acknowledge(4, 4, at: 10)
    _ = acknowledge(4, at: 10)
    _ = send([Self.append(commit: 5, to: 2)], at: 10)
    #expect(send([], at: 1_000, term: 4) == [], "nothing of the former term leaves")
    #expect(acknowledge(2, at: 1_000, term: 4) == [Self.acknowledgement(2, term: 4)])
  }
}
