/// Stands for an item while many are sorted: an integer that has the item's order, and where the item is.
struct Rank {
  var head: UInt64
  var place: Int

  /// Fewer ranks are sorted by comparisons.
  private static let minRadixCount = 256

  /// The ranks of all items in the order of `head`. Items with equal heads keep their order.
  static func sorted<Item>(_ items: [Item], by head: (Item) -> UInt64) -> [Rank] {
    var ranks = items.indices.map { Rank(head: head(items[$0]), place: $0) }
    ranks.withUnsafeMutableBufferPointer { sort($0) }
    return ranks
  }

  /// Sorts by heads. Ranks with equal heads must be in the order of their places, and stay so.
  ///
  /// Many ranks are sorted without comparisons: by one byte of the heads after the other, from the lowest on.
  static func sort(_ ranks: UnsafeMutableBufferPointer<Rank>) {
    guard ranks.count >= minRadixCount else {
      var ranks = ranks
      return ranks.sort { $0.head == $1.head ? $0.place < $1.place : $0.head < $1.head }
    }
    let spare = UnsafeMutableBufferPointer<Rank>.allocate(capacity: ranks.count)
    defer { spare.deallocate() }
    let first = ranks[0].head
    let differences = ranks.reduce(0) { $0 | ($1.head ^ first) }
    var (source, target) = (ranks, spare)
    for shift in stride(from: UInt64(0), to: 64, by: 8) where differences >> shift & 0xff != 0 {
      distribute(source, to: target, byByteAt: shift)
      (source, target) = (target, source)
    }
    if source.baseAddress != ranks.baseAddress { _ = ranks.update(fromContentsOf: source) }
  }

  /// Copies the ranks in the order of one byte of their heads. Ranks with the same byte keep their order.
  private static func distribute(
    _ source: UnsafeMutableBufferPointer<Rank>, to target: UnsafeMutableBufferPointer<Rank>, byByteAt shift: UInt64
  ) {
    // First the number of ranks with each byte, then the position of the next one.
    var positions = [Int](repeating: 0, count: 256)
    for rank in source { positions[Int(rank.head >> shift & 0xff)] += 1 }
    var position = 0
    for byte in positions.indices { (positions[byte], position) = (position, position + positions[byte]) }
    for rank in source {
      let byte = Int(rank.head >> shift & 0xff)
      target.initializeElement(at: positions[byte], to: rank)
      positions[byte] += 1
    }
  }
}
