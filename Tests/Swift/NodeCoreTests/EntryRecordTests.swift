import LogFormat
import NodeCore
import Primitives
import Raft
import StateMachine
import Testing

struct EntryRecordTests {
  private let change = Membership(voters: [1, 2], outgoing: [1, 3], learnersNext: [3])

  @Test("Log records decode to the same entries")
  func roundTrip() throws {
    let commands = CommandBatch(clock: LeaseClock(milliseconds: 5), commands: []).encoded()
    for payload in [Entry.Payload.empty, .command(commands), .membership(change, command: commands), .command([])] {
      let entry = Entry(index: 7, term: 3, payload: payload)
      #expect(try Entry(record: LogRecord(entry: entry)) == entry)
    }
  }

  @Test("Records that this version cannot have written are refused")
  func unknownRecords() {
    #expect(throws: EntryRecordFailure.unknownKind(index: 7, kind: 3)) {
      try Entry(record: LogRecord(index: 7, term: 3, kind: 3, payload: []))
    }
    let whole = LogRecord(entry: Entry(index: 7, term: 3, payload: .membership(change, command: [])))
    let cut = LogRecord(index: 7, term: 3, kind: whole.kind, payload: Array(whole.payload.dropLast()))
    #expect {
      try Entry(record: cut)
    } throws: { error in
      guard case EntryRecordFailure.malformedMembership(index: 7, _) = error else { return false }
      return true
    }
    let later = CommandBatch.formatVersion + 1
    for payload in [Entry.Payload.command([later, 0]), .membership(change, command: [later, 0])] {
      #expect(throws: EntryRecordFailure.unknownCommands(index: 7, version: later)) {
        try Entry(record: LogRecord(entry: Entry(index: 7, term: 3, payload: payload)))
      }
    }
  }
}
