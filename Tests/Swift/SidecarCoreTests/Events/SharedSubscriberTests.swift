import DeliveryCore
import Primitives
import SidecarCore
import Testing

/// A subscriber that another sidecar knows too, and events that only some subscribers receive.
@Suite struct SharedSubscriberTests {
  @Test("An event kicked at another sidecar is delivered again before `ack to` covers it")
  func kickElsewhere() throws {
    var bench = SubscriberBench()
    bench.evict(3)
    bench.connect()
    try bench.say("term 1")
    _ = bench.take()
    bench.holdsReads = true
    bench.step(.learned(SubscriberRecord(epoch: 1, scope: .allCaches, cursor: SubscriberCursor())))
    try bench.say("ack to 3")
    #expect(bench.take() == ["ok 0"], "whoever says so does not mean the first")
    bench.holdsReads = false
    bench.step(try #require(bench.heldRead))
    #expect(bench.take() == ["1: evict 1 try 1"])
    try bench.say("ack to 3")
    #expect(bench.take() == ["ok 3"])
  }

  @Test("An event that is being parked stays parked when older news arrives")
  func parking() throws {
    var bench = SubscriberBench()
    bench.evict(2)
    bench.connect()
    _ = bench.take()
    bench.answersSettlements = false
    try bench.say("term 1")
    bench.step(.learned(SubscriberRecord(epoch: 1, scope: .allCaches, cursor: SubscriberCursor())))
    #expect(bench.state.parked.contains(1))
    bench.commitUnanswered()
    #expect(bench.take() == ["ok term 1"])
  }

  @Test("Parked and kicked events survive a conflict")
  func conflict() throws {
    var record = SubscriberRecord(epoch: 1, scope: .allCaches, cursor: SubscriberCursor())
    record.parked = SequenceSet([2...3])
    var known = SubscriberDirectory()
    known.learn(record, of: "me", revision: 5)
    var settlement = CursorAdvance()
    settlement.parked = SequenceSet([3...3, 7...7])
    var batch = AcknowledgementBatch(known)
    batch.add(settlement, by: "me")
    // Another sidecar has acknowledged the first and the third.
    record.cursor.insert(1)
    record.cursor.insert(3)
    record.parked.remove(3)
    known.learn(record, of: "me", revision: 6)
    let changed = try #require(batch.cursors(["me"], onto: known, StoreLayout()).first?.records["me"] ?? nil)
    #expect(changed.parked == SequenceSet([7...7]))
    #expect(changed.cursor == record.cursor)
  }

  @Test("New subscribers are created in one change")
  func creation() {
    let layout = StoreLayout()
    let record = SubscriberRecord(epoch: 1, scope: .allCaches, cursor: SubscriberCursor())
    var known = SubscriberDirectory()
    known.learnRoster(revision: 4)
    var batch = AcknowledgementBatch(known)
    for name in ["a", "b", "c"] { batch.create(name, record) }
    let changes = batch.cursors(layout)
    #expect(changes.map(\.records) == [["a": record, "b": record, "c": record]])
    #expect(changes[0].comparisons.contains(.isAt(layout.roster, revision: 4)))
    // Another sidecar has created one of them.
    known.learn(record, of: "b", revision: 7)
    known.learnRoster(revision: 7)
    let again = batch.cursors(["a", "b", "c"], onto: known, layout)
    #expect(again.map(\.records) == [["a": record, "c": record]])
    #expect(again[0].comparisons.contains(.isAt(layout.roster, revision: 7)))
  }

  @Test("Only subscribers that ask for it are told about services")
  func services() {
    func told(services: Bool) -> [String] {
      var bench = SubscriberBench()
      bench.connect(services: services)
      _ = bench.take()
      bench.items.append(.notice(.service(name: "master", id: "a", isUp: true)))
      bench.evict(1)
      return bench.take()
    }
    #expect(told(services: false) == ["1: evict 2 try 1"])
    #expect(told(services: true).count == 2)
  }
}
