import NodeCore
import Primitives
import StateMachine
import Testing

/// Forwarding on a follower: its pending proposals and their outcomes.
@Suite struct ForwardTableTests {
  private var table = ForwardTable(session: 7)

  private static func proposal(_ ticket: Ticket, deadline: Int64 = 1_000, bytes: Int = 24) -> Proposal {
    Proposal(
      commands: [.tick], bytes: bytes, source: .local(ticket),
      deadline: MonotonicTime(nanoseconds: deadline * 1_000_000))
  }

  private static func tickets(_ proposals: [Proposal]) -> [Ticket] {
    proposals.compactMap { if case .local(let ticket) = $0.source { ticket } else { nil } }
  }

  private static func at(_ milliseconds: Int64) -> MonotonicTime {
    MonotonicTime(nanoseconds: milliseconds * 1_000_000)
  }

  @Test("Every forwarded proposal has a unique number and origin")
  mutating func numbers() {
    let first = table.add([Self.proposal(11)], term: 3, at: Self.at(0))
    let second = table.add([Self.proposal(12)], term: 3, at: Self.at(0))
    #expect(first < second)
    #expect(table.origin(second, member: 4) == ProposalOrigin(memberID: 4, session: 7, sequence: second))
    #expect(table.count == 2)
    _ = table.take(second)
    #expect(table.add([Self.proposal(13)], term: 3, at: Self.at(0)) > second, "a number is never given twice")
  }

  @Test("An origin answers its proposal once, and never one from before a restart")
  mutating func origins() {
    let sequence = table.add([Self.proposal(11)], term: 3, at: Self.at(0))
    #expect(table.take(ProposalOrigin(memberID: 4, session: 6, sequence: sequence)).isEmpty)
    #expect(table.count == 1)
    #expect(Self.tickets(table.take(ProposalOrigin(memberID: 4, session: 7, sequence: sequence))) == [11])
    #expect(table.take(ProposalOrigin(memberID: 4, session: 7, sequence: sequence)).isEmpty)
    #expect(table.take(sequence).isEmpty)
  }

  @Test("Proposals that arrive together are sent as one, in order and within limits")
  mutating func groups() {
    func tickets(_ proposals: [Proposal]) -> [[Ticket]] { ForwardTable.groups(of: proposals).map(Self.tickets) }
    #expect(tickets([]) == [])
    #expect(tickets([Self.proposal(1), Self.proposal(2), Self.proposal(3, deadline: 7)]) == [[1, 2], [3]])
    let many = (0..<2 * ForwardTable.maxTogether + 1).map { Self.proposal(Ticket($0)) }
    #expect(tickets(many).map(\.count) == [ForwardTable.maxTogether, ForwardTable.maxTogether, 1])
    #expect(tickets(many).flatMap(\.self) == Array(0...Ticket(2 * ForwardTable.maxTogether)))
    let large = (1...3).map { Self.proposal($0, bytes: ForwardTable.maxBytesTogether / 2) }
    #expect(tickets(large + [Self.proposal(4, bytes: 9 * ForwardTable.maxBytesTogether)]) == [[1, 2], [3], [4]])
    _ = table.add([Self.proposal(5), Self.proposal(6)], term: 3, at: Self.at(0))
    #expect(table.count == 2)
    #expect(Self.tickets(table.takeLost(before: 4)) == [5, 6])
    #expect(table.count == 0)
  }

  @Test("An entry of a later term fails the proposals that were sent in earlier terms")
  mutating func lost() {
    // Enough tickets that a dictionary's order cannot match by chance.
    for ticket in 1...20 { _ = table.add([Self.proposal(UInt64(ticket))], term: ticket <= 15 ? 3 : 4, at: Self.at(0)) }
    #expect(Self.tickets(table.takeLost(before: 3)) == [])
    #expect(Self.tickets(table.takeLost(before: 4)) == Array(1...15))
    #expect(Self.tickets(table.takeLost(before: 4)) == [])
    #expect(Self.tickets(table.takeAll()) == Array(16...20))
    #expect(table.count == 0)
  }

  @Test("Proposals without an answer fail at their deadline")
  mutating func expiry() {
    for ticket in 1...9 {
      _ = table.add([Self.proposal(UInt64(ticket), deadline: ticket <= 5 ? 100 : 101)], term: 3, at: Self.at(0))
    }
    #expect(Self.tickets(table.takeExpired(at: Self.at(99))) == [])
    #expect(Self.tickets(table.takeExpired(at: Self.at(100))) == Array(1...5))
    #expect(table.count == 4)
  }

  @Test("Unanswered proposals are repeated in order, with a pause")
  mutating func repetition() {
    for ticket in 1...12 {
      _ = table.add([Self.proposal(UInt64(ticket))], term: ticket == 5 ? 2 : 3, at: Self.at(ticket == 12 ? 50 : 0))
    }
    let due = table.due(term: 3, sentBefore: Self.at(50), now: Self.at(550))
    #expect(
      Self.tickets(due.flatMap(\.1)) == [1, 2, 3, 4, 6, 7, 8, 9, 10, 11], "neither the other term's nor the young one")
    #expect(due.map(\.0) == due.map(\.0).sorted())
    let later = table.due(term: 3, sentBefore: Self.at(550), now: Self.at(1_050))
    #expect(Self.tickets(later.flatMap(\.1)) == [12], "the others count as sent at 550")
    #expect(table.count == 12)
  }
}

/// Forwarding on the leader: each number is accepted once a term.
@Suite struct ForwardIntakeTests {
  private var intake = ForwardIntake()

  /// Whether each of these proposals is accepted, in order.
  private mutating func takes(_ origins: (member: UInt64, session: UInt64, sequence: UInt64)...) -> [Bool] {
    origins.map {
      intake.takes(ProposalOrigin(memberID: $0.member, session: $0.session, sequence: $0.sequence))
    }
  }

  @Test("A repeated proposal is not accepted twice")
  mutating func once() {
    intake.begin(term: 3)
    #expect(takes((1, 7, 1), (1, 7, 1), (1, 7, 2), (1, 7, 1), (1, 7, 2)) == [true, false, true, false, false])
  }

  @Test("Proposals lost with a connection are accepted once when they are repeated")
  mutating func overtaken() {
    intake.begin(term: 3)
    let taken = takes((1, 7, 5), (1, 7, 8), (1, 7, 6), (1, 7, 6), (1, 7, 4), (1, 7, 4), (1, 7, 7), (1, 7, 8))
    #expect(taken == [true, true, true, false, true, false, true, false])
  }

  @Test("A late message from before a restart does not allow duplicates")
  mutating func lateLife() {
    intake.begin(term: 3)
    #expect(takes((1, 7, 9), (1, 8, 1), (1, 7, 10), (1, 8, 1), (1, 7, 9)) == [true, true, true, false, false])
  }

  @Test("Members have separate numbers, which restart with the process")
  mutating func members() {
    intake.begin(term: 3)
    let taken = takes((1, 7, 5), (2, 7, 5), (1, 8, 1), (1, 8, 1))
    #expect(taken == [true, true, true, false])
  }

  @Test("Numbers are forgotten in a new term")
  mutating func terms() {
    intake.begin(term: 3)
    #expect(takes((1, 7, 5)) == [true])
    intake.begin(term: 3)
    #expect(takes((1, 7, 5)) == [false])
    intake.begin(term: 4)
    #expect(takes((1, 7, 5)) == [true])
  }
}
