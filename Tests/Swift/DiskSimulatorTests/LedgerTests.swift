import Primitives
import ShortForm
import SpaceRule
import Testing

@Suite(.long) struct LedgerTests {
  @Test("The table of keys behaves like a dictionary, also across its packings")
  func table() {
    var random = SeededGenerator(seed: 1)
    var table = KeyTable<Int>()
    var model: [Bytes: Int] = [:]
    for step in 0..<20_000 {
      let number = Int.random(in: 0..<900, using: &random)
      let key = Bytes(String(repeating: ["k", "a", "F", "9"][number % 4], count: number) + "\(number)")
      let slot = table.slot(of: key)
      #expect(slot.map { table[slot: $0] } == model[key])
      if let slot { table.remove(at: slot) } else { _ = table.slot(of: key, adding: step) }
      model[key] = slot == nil ? step : nil
    }
    #expect((0..<table.count).map(table.key).sorted() == model.keys.sorted())
  }

  @Test(
    "A clock that is set back leaves the order of use as it is",
    arguments: [([100, 900, 1_100, 1_900, 995], [-701, 99, 100, 900, 995]), ([100, 1_900], [100, 900])]
      as [([Int64], [Int64])])
  func setBack(before: [Int64], after: [Int64]) {
    var ledger = SpaceLedger()
    for use in before { ledger.weigh(Bytes("\(use)"), SpaceLedger.Weight(bytes: 1), firstUse: use, laterUse: 0) }
    ledger.setBack(by: 1_000, start: 990, now: 1_000)
    #expect(ledger.keys.compactMap { ledger.lastUse(of: $0) } == after)
  }

  @Test("A build folder ranks after its units, and leaves a plan when one of them is used")
  func buildFolder() {
    var ledger = SpaceLedger()
    var unit = SpaceLedger.Weight(bytes: 10)
    unit.buildFolder = "target"
    ledger.weigh("target/unit", unit, firstUse: 50, laterUse: 0)
    ledger.weigh("target", SpaceLedger.Weight(bytes: 10), firstUse: 1, laterUse: 0)
    ledger.weigh("other", SpaceLedger.Weight(bytes: 10), firstUse: 20, laterUse: 0)
    ledger.weigh("newest", SpaceLedger.Weight(bytes: 10), firstUse: 70, laterUse: 0)
    var store = SpacePlan.Store()
    store.missing.diskBytes = 30
    store.missingOfHardMark.diskBytes = 30
    ledger.pass(to: 100)
    ledger.fill(&store, now: 100, sparing: .init())
    let verdict = SpaceVerdict(SpacePlan(for: [store], now: 100).decisions[0], for: store, now: 100)
    #expect(ledger.victims(of: verdict, sparing: .init()) == ["other", "target/unit", "target"])
    ledger.noteUse(of: "target/unit", at: 100)
    #expect(ledger.victims(of: verdict, sparing: .init()) == ["other"])
  }

  @Test("A refusal and a hold keep one entry for a while, and leave its rank alone")
  func refusal() {
    var ledger = SpaceLedger()
    var held = SpaceLedger.Weight(bytes: 10)
    held.holdMilliseconds = 9_000
    ledger.weigh("held", held, firstUse: 1, laterUse: 0)
    ledger.weigh("refused", SpaceLedger.Weight(bytes: 10), firstUse: 2, laterUse: 0)
    ledger.weigh("newest", SpaceLedger.Weight(bytes: 10), firstUse: 3, laterUse: 0)
    ledger.noteRefusal(of: "refused", at: 1_000)
    for (now, victim): (Int64, Bytes) in [(1_500, "newest"), (5_000, "refused"), (10_000, "held")] {
      var store = SpacePlan.Store()
      store.missing.diskBytes = 10
      store.missingOfHardMark.diskBytes = 10
      ledger.pass(to: now)
      ledger.fill(&store, now: now, sparing: .init())
      let verdict = SpaceVerdict(SpacePlan(for: [store], now: now).decisions[0], for: store, now: now)
      #expect(ledger.victims(of: verdict, sparing: .init()) == [victim])
    }
  }
}
