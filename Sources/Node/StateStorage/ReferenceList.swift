/// References to versions with copies of their keys, to be visited in the order of keys.
///
/// The copies lie side by side. The keys themselves are scattered over the memory, and reading them in another order than
/// that in which they were made would wait for it each time.
///
/// Keys are sorted by comparing integers: eight bytes of each key, from the first position at which the keys differ.
/// Keys that agree in these bytes are sorted among themselves in the same way.
package struct ReferenceList {
  /// For each reference: the `ReferenceRecord` as stored, the length of the key (an `Int`), and the key.
  private var memory: [UInt8] = []
  private var count = 0

  private static var keyOffset: Int { ReferenceRecord.byteCount + MemoryLayout<Int>.size }
  /// The room for a reference whose key is a digest behind the prefix of a cache. Room that is not used takes no memory.
  private static let usualBytes = 160
  private static let headBytes = 8
  /// Beyond this depth whole keys are compared: a client could write thousands of keys that each differ slightly later
  /// than the one before.
  private static let maxLevels = 16

  /// - Parameter count: the expected number of references.
  package init(reserving count: Int = 0) { memory.reserveCapacity(count * Self.usualBytes) }

  var isEmpty: Bool { count == 0 }

  /// - Parameter prefix: stands before the key, big-endian.
  package mutating func append(_ record: ReferenceRecord, key: UnsafeRawBufferPointer, prefix: UInt64? = nil) {
    let keyCount = key.count + (prefix == nil ? 0 : RunMap.prefixBytes)
    withUnsafeBytes(of: (record.words, keyCount)) { memory.append(contentsOf: $0) }
    if let prefix { withUnsafeBytes(of: prefix.bigEndian) { memory.append(contentsOf: $0) } }
    memory.append(contentsOf: key)
    count += 1
  }

  /// Visits all references in the order of keys. Those with equal keys are visited in the order in which they were
  /// appended.
  /// - Parameter body: gets the key and the `ReferenceRecord` as stored. Both are valid until it returns.
  package func forEach<E: Error>(
    _ body: (_ key: UnsafeRawBufferPointer, _ record: UnsafeRawBufferPointer) throws(E) -> Void
  ) throws(E) {
    guard count > 0 else { return }
    let ranks = UnsafeMutableBufferPointer<Rank>.allocate(capacity: count)
    defer { ranks.deallocate() }
    try memory.withRawBytes { (memory) throws(E) in
      let entries = Entries(start: memory.baseAddress!)
      var place = 0
      for index in ranks.indices {
        ranks.initializeElement(at: index, to: Rank(head: 0, place: place))
        place += Self.keyOffset + entries.key(at: place).count
      }
      try entries.visit(ranks, sharing: 0, level: 0) { (place) throws(E) in
        try body(entries.key(at: place), entries.record(at: place))
      }
    }
  }

  /// The list's memory while it is sorted. A reference's place is its distance from the start.
  private struct Entries {
    let start: UnsafeRawPointer

    @inline(__always)
    func record(at place: Int) -> UnsafeRawBufferPointer {
      UnsafeRawBufferPointer(start: start + place, count: ReferenceRecord.byteCount)
    }

    @inline(__always)
    func key(at place: Int) -> UnsafeRawBufferPointer {
      let count = start.loadUnaligned(fromByteOffset: place + ReferenceRecord.byteCount, as: Int.self)
      return UnsafeRawBufferPointer(start: start + place + keyOffset, count: count)
    }

    /// Visits references whose keys share their first `shared` bytes. They must be in the order of their places.
    func visit<E: Error>(
      _ ranks: UnsafeMutableBufferPointer<Rank>, sharing shared: Int, level: Int, _ body: (Int) throws(E) -> Void
    ) throws(E) {
      guard level < maxLevels else { return try visitByComparing(ranks, body) }
      guard let common = firstDifference(ranks, from: shared) else {
        for rank in ranks { try body(rank.place) }
        return
      }
      for index in ranks.indices { ranks[index].head = head(of: key(at: ranks[index].place), from: common) }
      Rank.sort(ranks)
      var begin = 0
      while begin < ranks.count {
        var end = begin + 1
        while end < ranks.count, ranks[end].head == ranks[begin].head { end += 1 }
        let alike = UnsafeMutableBufferPointer(rebasing: ranks[begin..<end])
        if alike.count == 1 {
          try body(alike[0].place)
        } else if alike.allSatisfy({ key(at: $0.place).count >= common + headBytes }) {
          try visit(alike, sharing: common + headBytes, level: level + 1, body)
        } else {
          // A key that ends within these bytes is indistinguishable from one with zeros there.
          try visitByComparing(alike, body)
        }
        begin = end
      }
    }

    private func visitByComparing<E: Error>(
      _ ranks: UnsafeMutableBufferPointer<Rank>, _ body: (Int) throws(E) -> Void
    ) throws(E) {
      var ranks = ranks
      ranks.sort { left, right in
        let order = compare(key(at: left.place), key(at: right.place))
        return order == 0 ? left.place < right.place : order < 0
      }
      for rank in ranks { try body(rank.place) }
    }

    /// The number of bytes that all keys share, of which `shared` are known; nil when all keys are equal.
    private func firstDifference(_ ranks: UnsafeMutableBufferPointer<Rank>, from shared: Int) -> Int? {
      let first = key(at: ranks[0].place)
      var common = first.count
      var longest = first.count
      for rank in ranks.dropFirst() {
        let other = key(at: rank.place)
        common = commonCount(first, other, from: shared, atMost: common)
        longest = max(longest, other.count)
      }
      return longest == common ? nil : common
    }
  }

  /// - Parameter limit: at most the length of `left`.
  private static func commonCount(
    _ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer, from start: Int, atMost limit: Int
  ) -> Int {
    let end = min(limit, right.count)
    var count = start
    while count + headBytes <= end {
      let difference =
        left.loadUnaligned(fromByteOffset: count, as: UInt64.self)
        ^ right.loadUnaligned(fromByteOffset: count, as: UInt64.self)
      if difference != 0 { return count + difference.littleEndian.trailingZeroBitCount / 8 }
      count += headBytes
    }
    while count < end, left[count] == right[count] { count += 1 }
    return count
  }

  /// Eight bytes of the key as an integer, with zeros behind the key's end.
  private static func head(of key: UnsafeRawBufferPointer, from start: Int) -> UInt64 {
    if start + headBytes <= key.count {
      return UInt64(bigEndian: key.loadUnaligned(fromByteOffset: start, as: UInt64.self))
    }
    var head: UInt64 = 0
    for index in start..<start + headBytes { head = head << 8 | UInt64(index < key.count ? key[index] : 0) }
    return head
  }
}
