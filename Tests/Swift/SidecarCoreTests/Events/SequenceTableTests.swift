import DeliveryCore
import Primitives
import TestSupport
import Testing

@Suite("The table of events by number")
struct SequenceTableTests {
  @Test("agrees with a dictionary while events come and go", arguments: 1...6)
  func model(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    func number(_ range: ClosedRange<UInt64>) -> UInt64 { .random(in: range, using: &generator) }
    var table = SequenceTable<Int>()
    var model: [UInt64: Int] = [:]
    var head: UInt64 = seed == 1 ? 0 : number(1...1_000_000)
    let first = head
    for step in 0..<3_000 {
      switch number(0...9) {
      case 0...5:
        for _ in 0..<number(1...40) {
          table.insert(step, at: head)
          model[head] = step
          head += number(0...9) == 0 ? number(1...300) : 1
        }
      case 6:
        // A parked event is delivered again.
        let old = number(first...head)
        table.insert(step, at: old)
        model[old] = step
      case 7:
        let start = number(first...head)
        let range = start...start + number(0...200)
        table.remove(range)
        for sequence in range { model[sequence] = nil }
      default:
        let sequence = number(first...head)
        #expect(table[sequence] == model[sequence])
        if let place = table.place(of: sequence) {
          table[place] += 1
          model[sequence]! += 1
        }
      }
      if step % 100 == 0 {
        // An acknowledgement of nearly everything.
        let range = first...number(first...head)
        table.remove(range)
        model = model.filter { !range.contains($0.key) }
      }
      #expect(table.count == model.count)
    }
    let expected = model.sorted { $0.key < $1.key }
    #expect(firstDifference(table.map { $0.sequence }, expected.map { $0.key }) == nil)
    #expect(firstDifference(table.map { $0.value }, expected.map { $0.value }) == nil)
  }

  @Test("keeps a copy as it was")
  func copies() {
    var table = SequenceTable<Int>()
    for sequence in 0..<200 as Range<UInt64> { table.insert(1, at: sequence) }
    let copy = table
    table.remove(10...150)
    if let place = table.place(of: 5) { table[place] = 2 }
    #expect(copy.count == 200 && copy[5] == 1 && copy[100] == 1)
    #expect(table.count == 59 && table[5] == 2 && table[100] == nil)
  }
}
