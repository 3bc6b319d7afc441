import Primitives
import StateStorage
import Testing

@Suite("Order of references")
struct ReferenceListTests {
  /// The positions of the keys in the order in which a list visits them. Checks that each has its own reference.
  private func sorted(_ keys: [Bytes]) -> [Int] {
    var list = ReferenceList()
    for (position, key) in keys.enumerated() {
      let record = ReferenceRecord(main: 5, ordinal: UInt64(position), isTombstone: false, lease: -3)
      key.array.withUnsafeBytes { list.append(record, key: $0) }
    }
    var positions: [Int] = []
    list.forEach { key, record in
      guard let record = ReferenceRecord(record) else { return }
      let position = Int(record.ordinal)
      #expect(Bytes(Array(key)) == keys[position] && record.main == 5 && record.lease == -3)
      positions.append(position)
    }
    return positions
  }

  @Test(
    "Keys with common beginnings are sorted correctly",
    arguments: [
      ([], []),
      (["b"], [0]),
      (["/a/2", "/a/10", "/a/1"], [2, 1, 0]),
      (["ab", "a", "", "abc"], [2, 1, 0, 3]),
      (["same key", "same kez", "same key"], [0, 2, 1]),
      (["0123456789b", "0123456789a", "x"], [1, 0, 2]),
      ([[0, 0], [0], [], [0xff], [0x7f, 0xff]], [2, 1, 0, 4, 3]),
    ] as [([Bytes], [Int])])
  func examples(keys: [Bytes], order: [Int]) {
    #expect(sorted(keys) == order)
  }

  /// Up to 255 keys are sorted in another way than more.
  @Test("Random keys have the order of a stable sort", arguments: 1...200)
  func likeAStableSort(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    let letters: [UInt8] = [0, 1, 0x61, 0xff]
    let shared = (0..<Int.random(in: 0...12, using: &random)).map { _ in letters.randomElement(using: &random)! }
    let keys = (0..<(seed % 4 == 0 ? 900 : 100)).map { _ in
      Bytes(shared + (0..<Int.random(in: 0...11, using: &random)).map { _ in letters.randomElement(using: &random)! })
    }
    let expected = keys.indices.sorted { keys[$0] == keys[$1] ? $0 < $1 : keys[$0] < keys[$1] }
    #expect(sorted(keys) == expected)
  }

  /// Each key differs from the others behind a longer common beginning: the worst case for sorting by heads.
  @Test("Keys that differ later and later are sorted correctly")
  func staircase() {
    let keys = (0..<400).map { Bytes([UInt8](repeating: 7, count: $0) + [UInt8($0 % 2 == 0 ? 8 : 6)]) }
    let expected = keys.indices.sorted { keys[$0] < keys[$1] }
    #expect(sorted(keys) == expected)
  }
}
