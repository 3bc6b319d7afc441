import Primitives
import Testing

@Suite struct SlotIndexTests {
  /// Few different hashes make long runs, and the highest ones make runs that wrap around the end.
  private static let hashRanges: [ClosedRange<UInt32>] = [
    0...UInt32.max, 0...0, 0...3, (UInt32.max - 3)...UInt32.max, 0xf000_0000...UInt32.max,
  ]

  @Test("An index finds what a set contains, however the hashes collide", arguments: hashRanges)
  func likeASet(range: ClosedRange<UInt32>) {
    var random = SeededGenerator(seed: 1)
    let hashes = (0..<200).map { _ in UInt32.random(in: range, using: &random) }
    var index = SlotIndex()
    var model: Set<Int> = []
    for _ in 0..<20 {
      for _ in 0..<100 {
        let slot = Int.random(in: hashes.indices, using: &random)
        if model.remove(slot) != nil {
          index.remove(slot, hash: hashes[slot])
        } else {
          model.insert(slot)
          index.insert(slot, hash: hashes[slot])
        }
      }
      let found = hashes.indices.compactMap { slot in index.slot(of: hashes[slot]) { $0 == slot } }
      #expect(found == model.sorted())
      #expect(index.count == model.count)
    }
  }

  @Test("A search offers only slots with its hash")
  func offered() {
    var index = SlotIndex(reserving: 100)
    // All have the same home.
    for slot in 0..<100 { index.insert(slot, hash: UInt32(slot % 50)) }
    var offered: [Int] = []
    let found = index.slot(of: 7) { slot in
      offered.append(slot)
      return false
    }
    #expect(found == nil)
    #expect(offered == [7, 57])
  }

  @Test("An empty index finds nothing")
  func empty() {
    let index = SlotIndex()
    index.prefetch(0)
    #expect(index.slot(of: 0) { _ in true } == nil)
  }
}
