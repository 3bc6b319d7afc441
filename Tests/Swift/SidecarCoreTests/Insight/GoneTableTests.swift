import InsightCore
import Primitives
import SidecarCore
import Testing

/// The table of evicted entries, beside a dictionary.
@Suite struct GoneTableTests {
  private func entry(_ seconds: UInt32) -> GoneTable.Entry {
    GoneTable.Entry(usedAtSeconds: seconds, size: CompactSize(7))
  }

  @Test("Entries are found until they are back", arguments: [1, 2, 3] as [UInt64])
  func model(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    var table = GoneTable()
    var model: [UInt64: UInt32] = [:]
    let hashes = (0..<8_000).map { _ in generator.next() }
    for step in 0..<40_000 {
      let hash = hashes.randomElement(using: &generator) ?? 0
      if Bool.random(using: &generator) {
        table.insert(hash, entry(UInt32(step)))
        model[hash] = UInt32(step)
      } else {
        #expect(table.take(hash)?.usedAtSeconds == model.removeValue(forKey: hash))
      }
    }
    #expect(table.weight == 1 && table.count == model.count)
  }

  @Test("A full table keeps a part that stands for the whole")
  func sampling() {
    var generator = SeededGenerator(seed: 9)
    var table = GoneTable(maxBits: 12)
    let hashes = (0..<100_000).map { _ in generator.next() }
    for hash in hashes { table.insert(hash, entry(1)) }
    #expect(table.count <= 3 * 4_096 / 4 + 1 && table.weight > 1)
    let found = hashes.reduce(0) { table.take($1) == nil ? $0 : $0 + table.weight }
    // A sample of 1,500 entries or more is within 10 % of the truth, by four standard deviations.
    #expect(abs(found - 100_000) < 10_000, "\(found)")
    #expect(table.count == 0)
  }

  @Test("Old entries are forgotten")
  func age() {
    var table = GoneTable()
    for number in 0..<100 as Range<UInt32> { table.insert(UInt64(number) << 32, entry(number)) }
    table.forget(usedBeforeSeconds: 60)
    #expect(table.count == 40)
    #expect(table.take(59 << 32) == nil && table.take(60 << 32) != nil)
  }
}
