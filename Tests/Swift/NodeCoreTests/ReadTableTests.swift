import NodeCore
import Primitives
import Raft
import Testing

/// Groups of readers that share one read-index request to the leader (thesis §6.4).
@Suite struct ReadTableTests {
  private var table = ReadTable()

  private static func at(_ milliseconds: Int64) -> MonotonicTime {
    MonotonicTime(nanoseconds: milliseconds * 1_000_000)
  }

  private mutating func add(_ tickets: ReadTicket..., deadline: Int64 = 1_000) {
    for ticket in tickets { table.add(ticket, deadline: Self.at(deadline)) }
  }

  private mutating func ask(at milliseconds: Int64, term: Term = 1, isLeader: Bool = true) -> UInt64? {
    table.ask(at: Self.at(milliseconds), term: term, isLeader: isLeader)
  }

  /// The number of the request to send at this time; 0 for none.
  private mutating func question(at milliseconds: Int64) -> UInt64 { ask(at: milliseconds) ?? 0 }

  @Test("Waiting readers share one read-index request, and later ones the next")
  mutating func groups() {
    #expect(ask(at: 0) == nil, "nobody waits")
    add(1, 2)
    let first = question(at: 0)
    #expect(ask(at: 0) == nil)
    add(3)
    let second = question(at: 0)
    #expect(first != second)
    // The first answer is not valid for readers that arrived after its request.
    table.confirm(first, at: 9)
    #expect(table.takeAnswered(applied: 9).map(\.ticket) == [1, 2])
    #expect(!table.isEmpty)
    table.confirm(second, at: 9)
    #expect(table.takeAnswered(applied: 9).map(\.ticket) == [3])
    #expect(table.isEmpty)
  }

  @Test("A follower has one read-index request in progress, and later readers share the next")
  mutating func oneAtATime() {
    add(1)
    let first = ask(at: 0, isLeader: false)!
    add(2)
    add(3)
    #expect(ask(at: 1, isLeader: false) == nil)
    table.confirm(first, at: 9)
    // Confirmed but not applied here yet: the answer shows that other readers may ask.
    let second = ask(at: 2, isLeader: false)!
    #expect(table.asked[second]?.readers.map(\.ticket) == [2, 3])
    add(4)
    #expect(ask(at: 3, isLeader: false) == nil)
    #expect(ask(at: 3, term: 2, isLeader: false) != nil, "the leader of the term before may never answer")
  }

  @Test("A reader is answered when the confirmed index is applied, not before, and once")
  mutating func applied() {
    add(1)
    let context = question(at: 0)
    #expect(table.takeAnswered(applied: 100).isEmpty, "not confirmed")
    table.confirm(context, at: 50)
    #expect(table.takeAnswered(applied: 49).isEmpty)
    #expect(table.takeAnswered(applied: 50).map(\.ticket) == [1])
    #expect(table.takeAnswered(applied: 51).isEmpty)
  }

  @Test("A refused read-index request is repeated after a pause, with the readers that have arrived")
  mutating func refusal() {
    add(1)
    let refused = question(at: 0)
    table.refuse(refused, askAgainAt: Self.at(100))
    add(2)
    #expect(ask(at: 99) == nil)
    let again = question(at: 100)
    #expect(again != refused)
    // A late answer to the rejected request is ignored.
    table.confirm(refused, at: 1)
    #expect(table.takeAnswered(applied: 9).isEmpty)
    table.confirm(again, at: 1)
    #expect(Set(table.takeAnswered(applied: 9).map(\.ticket)) == [1, 2])
    // The rejection of an unknown request delays no reader.
    table.refuse(again, askAgainAt: Self.at(10_000))
    add(3)
    #expect(ask(at: 101) != nil)
  }

  @Test("A read-index request without an answer is repeated, and a confirmed one is kept")
  mutating func lostAnswers() {
    add(1)
    let lost = question(at: 0)
    add(2)
    let confirmed = question(at: 0)
    table.confirm(confirmed, at: 7)
    add(3)
    let young = question(at: 10)
    table.forget(askedBefore: Self.at(10))
    #expect(table.asked.keys.sorted() == [confirmed, young])
    #expect(table.unasked.map(\.ticket) == [1])
    #expect(question(at: 500) != lost)
    #expect(table.takeAnswered(applied: 7).map(\.ticket) == [2])
  }

  @Test("Readers leave at their timeout, without affecting others")
  mutating func deadlines() {
    add(1, deadline: 100)
    add(2, deadline: 200)
    let context = question(at: 0)
    add(3, deadline: 100)
    add(4, deadline: 200)
    #expect(table.takeExpired(at: Self.at(99)).isEmpty)
    #expect(Set(table.takeExpired(at: Self.at(100)).map(\.ticket)) == [1, 3])
    table.confirm(context, at: 1)
    #expect(table.takeAnswered(applied: 1).map(\.ticket) == [2])
    #expect(table.takeExpired(at: Self.at(200)).map(\.ticket) == [4])
    #expect(table.isEmpty, "a group without readers is gone")
  }
}
