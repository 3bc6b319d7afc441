/// A set of sequence numbers, stored as ranges that are sorted, disjoint, and separated by at least one missing number.
/// Memory and time grow with the number of holes, not with the number of members.
package struct SequenceSet: Hashable, Sendable {
  package private(set) var ranges: [ClosedRange<UInt64>] = []

  package init() {}

  package init(_ ranges: some Sequence<ClosedRange<UInt64>>) {
    for range in ranges { insert(range) }
  }

  package var isEmpty: Bool { ranges.isEmpty }
  package var first: UInt64? { ranges.first?.lowerBound }

  /// How many numbers are in the set.
  package var count: Int { ranges.reduce(0) { $0 + Int($1.upperBound - $1.lowerBound) + 1 } }

  package var sequences: some Sequence<UInt64> { ranges.lazy.flatMap { $0 } }

  /// The index of the first range that ends at or after `sequence`.
  private func index(endingFrom sequence: UInt64) -> Int {
    var low = 0
    var high = ranges.count
    while low < high {
      let middle = (low + high) / 2
      if ranges[middle].upperBound < sequence { low = middle + 1 } else { high = middle }
    }
    return low
  }

  package func contains(_ sequence: UInt64) -> Bool { range(containing: sequence) != nil }

  package func range(containing sequence: UInt64) -> ClosedRange<UInt64>? {
    let index = index(endingFrom: sequence)
    return index < ranges.count && ranges[index].lowerBound <= sequence ? ranges[index] : nil
  }

  package mutating func insert(_ sequence: UInt64) { insert(sequence...sequence) }

  package mutating func insert(_ range: ClosedRange<UInt64>) {
    // Most numbers come in their order.
    if let last = ranges.last, last.upperBound < range.lowerBound {
      if last.upperBound + 1 == range.lowerBound {
        ranges[ranges.count - 1] = last.lowerBound...range.upperBound
      } else {
        ranges.append(range)
      }
      return
    }
    // Adjacent ranges are joined too, even if they do not overlap.
    let start = index(endingFrom: range.lowerBound == 0 ? 0 : range.lowerBound - 1)
    var end = start
    var joined = range
    while end < ranges.count,
      ranges[end].lowerBound <= range.upperBound || ranges[end].lowerBound - 1 == range.upperBound
    {
      joined = min(joined.lowerBound, ranges[end].lowerBound)...max(joined.upperBound, ranges[end].upperBound)
      end += 1
    }
    ranges.replaceSubrange(start..<end, with: CollectionOfOne(joined))
  }

  package mutating func remove(_ sequence: UInt64) { remove(sequence...sequence) }

  package mutating func remove(_ removed: ClosedRange<UInt64>) {
    var start = index(endingFrom: removed.lowerBound)
    guard start < ranges.count, ranges[start].lowerBound <= removed.upperBound else { return }
    let first = ranges[start]
    if first.lowerBound < removed.lowerBound {
      ranges[start] = first.lowerBound...(removed.lowerBound - 1)
      start += 1
      if first.upperBound > removed.upperBound {
        return ranges.insert((removed.upperBound + 1)...first.upperBound, at: start)
      }
    }
    var end = start
    while end < ranges.count, ranges[end].upperBound <= removed.upperBound { end += 1 }
    if end < ranges.count, ranges[end].lowerBound <= removed.upperBound {
      ranges[end] = (removed.upperBound + 1)...ranges[end].upperBound
    }
    if start < end { ranges.removeSubrange(start..<end) }
  }

  package func subtracting(_ other: SequenceSet) -> SequenceSet {
    var result = self
    for range in other.ranges { result.remove(range) }
    return result
  }

  package func intersection(_ range: ClosedRange<UInt64>) -> SequenceSet {
    var result = SequenceSet()
    var index = index(endingFrom: range.lowerBound)
    while index < ranges.count, ranges[index].lowerBound <= range.upperBound {
      result.ranges.append(ranges[index].clamped(to: range))
      index += 1
    }
    return result
  }

  /// Removes all members up to and including `sequence`.
  package mutating func removeAll(through sequence: UInt64) {
    let index = index(endingFrom: sequence)
    ranges.removeFirst(index)
    if let range = ranges.first, range.lowerBound <= sequence {
      if range.upperBound == sequence {
        ranges.removeFirst()
      } else {
        ranges[0] = (sequence + 1)...range.upperBound
      }
    }
  }

  /// Encodes each range as two distances: its start minus the previous range's end (at first minus `base`), and its
  /// length less one.
  package func encode(from base: UInt64, into writer: inout ByteWriter) {
    writer.writeCount(ranges.count)
    var previous = base
    for range in ranges {
      writer.writeVarint(range.lowerBound - previous)
      writer.writeVarint(range.upperBound - range.lowerBound)
      previous = range.upperBound
    }
  }

  /// Rejects ranges that are adjacent, overlap or overflow, so that every set has exactly one encoding. `minimumGap` is
  /// the smallest allowed distance of the first range from `base`.
  package init(from base: UInt64, minimumGap: UInt64, decoding reader: inout ByteReader) throws(DecodingFailure) {
    var previous = base
    var minimum = minimumGap
    for _ in 0..<(try reader.readCount(minimumSize: 2)) {
      let at = reader.offset
      let gap = try reader.readVarint()
      let length = try reader.readVarint()
      let (start, startOverflow) = previous.addingReportingOverflow(gap)
      let (end, endOverflow) = start.addingReportingOverflow(length)
      guard gap >= minimum, !startOverflow, !endOverflow, end < .max else {
        throw .malformed(offset: at, "ranges out of order")
      }
      ranges.append(start...end)
      previous = end
      minimum = 2
    }
  }
}
