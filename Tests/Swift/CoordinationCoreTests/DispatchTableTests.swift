import CoordinationCore
import Testing

@Suite("Coordination: a dispatcher's tasks") struct DispatchTableTests {
  @Test("Each slot gets one task, and loads follow the tasks")
  func slots() {
    var table = DispatchTable(slots: 2, maxAttempts: 3)
    let (first, second) = (table.reserve()!, table.reserve()!)
    #expect(first != second && table.reserve() == nil)
    #expect(table.took("x", attempt: 1, in: first) == nil && table.took("y", attempt: 1, in: second) == nil)
    table.assigned(first, to: "m")
    table.assigned(second, to: "m")
    #expect(table.load(of: "m") == 2 && table.heldCount == 2)
    #expect(table.ended(first, .done) == .complete)
    #expect(table.load(of: "m") == 1)
    table.release(first)
    // Released before the task has ended.
    table.release(second)
    #expect(table.load(of: "m") == 0 && table.heldCount == 0 && table.reserve() != nil)
  }

  @Test("Failures and lost workers count as attempts, refusals do not, and the last failure parks a task")
  func attempts() {
    var table = DispatchTable(slots: 1, maxAttempts: 3)
    let slot = table.reserve()!
    func end(_ attempt: Int, _ outcome: DispatchTable.Outcome) -> DispatchTable.Settlement {
      if let settlement = table.took("x", attempt: attempt, in: slot) { return settlement }
      table.assigned(slot, to: "m")
      return table.ended(slot, outcome)
    }
    #expect(end(1, .failed("no")) == .giveBack(countsAttempt: true))
    #expect(end(2, .refused) == .giveBack(countsAttempt: false))
    #expect(end(3, .refused) == .giveBack(countsAttempt: false))
    #expect(end(2, .lost("gone")) == .giveBack(countsAttempt: true))
    #expect(end(3, .failed("no")) == .park(reason: "attempt 3 of 3: no"))
    #expect(end(3, .done) == .complete)
    #expect(end(4, .done) == .park(reason: "given up after 3 attempts"), "its leader died over the last attempt")
  }
}
