/// Values by sequence number, in their order. Numbers arrive nearly in sequence and with few gaps, so neighbours share
/// a page, and a page is found by its distance from the first one. A dictionary would hash each number and scatter them.
package struct SequenceTable<Value: Sendable>: Sendable {
  fileprivate struct Page: Sendable {
    var number: UInt64
    /// A bit for each number of the page that has a value.
    var used: UInt64 = 0
    /// Only those that are there.
    var values: [Value] = []

    func index(of bit: UInt64) -> Int { (used & (bit - 1)).nonzeroBitCount }

    /// `bits` are adjacent.
    mutating func remove(_ bits: UInt64) -> Int {
      let gone = used & bits
      if gone == 0 { return 0 }
      let first = index(of: gone & ~(gone - 1))
      values.removeSubrange(first..<first + gone.nonzeroBitCount)
      used &= ~gone
      return gone.nonzeroBitCount
    }
  }

  /// Where a value is, until another one is inserted or removed.
  package struct Place: Sendable {
    fileprivate var page: Int
    fileprivate var index: Int
  }

  fileprivate static var pageShift: UInt64 { 6 }
  private static var pageCapacity: Int { 1 << pageShift }
  private static var lastBit: UInt64 { 63 }

  /// In the order of their numbers. None is empty.
  private var pages: [Page] = []
  package private(set) var count = 0

  package init() {}

  package var isEmpty: Bool { count == 0 }

  /// The index of the first page with this number or a higher one.
  private func index(ofPage number: UInt64) -> Int {
    guard let last = pages.indices.last, number <= pages[last].number else { return pages.count }
    guard number > pages[0].number else { return 0 }
    // This is the page, unless there are gaps. Then it is an earlier one.
    var high = Int(Swift.min(number - pages[0].number, UInt64(last)))
    if pages[high].number == number { return high }
    var low = 0
    while low < high {
      let middle = (low + high) / 2
      if pages[middle].number < number { low = middle + 1 } else { high = middle }
    }
    return low
  }

  private static func bit(of sequence: UInt64) -> UInt64 { 1 << (sequence & lastBit) }

  package func place(of sequence: UInt64) -> Place? {
    let (page, bit) = (index(ofPage: sequence >> Self.pageShift), Self.bit(of: sequence))
    guard page < pages.count, pages[page].number == sequence >> Self.pageShift, pages[page].used & bit != 0 else {
      return nil
    }
    return Place(page: page, index: pages[page].index(of: bit))
  }

  package subscript(place: Place) -> Value {
    _read { yield pages[place.page].values[place.index] }
    _modify { yield &pages[place.page].values[place.index] }
  }

  package subscript(sequence: UInt64) -> Value? { place(of: sequence).map { self[$0] } }

  /// Replaces the value that has this number.
  package mutating func insert(_ value: Value, at sequence: UInt64) {
    if let place = place(of: sequence) {
      self[place] = value
      return
    }
    let (number, bit) = (sequence >> Self.pageShift, Self.bit(of: sequence))
    let page = index(ofPage: number)
    if page == pages.count || pages[page].number != number {
      pages.insert(Page(number: number), at: page)
      // After a full page, this one is likely to be full, too.
      if page > 0, pages[page - 1].used == .max { pages[page].values.reserveCapacity(Self.pageCapacity) }
    }
    pages[page].values.insert(value, at: pages[page].index(of: bit))
    pages[page].used |= bit
    count += 1
  }

  package mutating func remove(_ range: ClosedRange<UInt64>) {
    let last = range.upperBound >> Self.pageShift
    let start = index(ofPage: range.lowerBound >> Self.pageShift)
    var end = start
    while end < pages.count, pages[end].number <= last {
      var bits = UInt64.max
      if pages[end].number == range.lowerBound >> Self.pageShift { bits <<= range.lowerBound & Self.lastBit }
      if pages[end].number == last { bits &= .max >> (Self.lastBit - (range.upperBound & Self.lastBit)) }
      count -= pages[end].remove(bits)
      end += 1
    }
    let left = pages[start..<end].filter { $0.used != 0 }
    if left.count < end - start { pages.replaceSubrange(start..<end, with: left) }
  }
}

extension SequenceTable: Sequence {
  package struct Iterator: IteratorProtocol {
    fileprivate let pages: [Page]
    fileprivate var page = 0
    fileprivate var index = 0
    fileprivate var bits: UInt64

    package mutating func next() -> (sequence: UInt64, value: Value)? {
      while page < pages.count {
        if bits != 0 {
          let sequence = (pages[page].number << SequenceTable.pageShift) + UInt64(bits.trailingZeroBitCount)
          bits &= bits - 1
          index += 1
          return (sequence, pages[page].values[index - 1])
        }
        page += 1
        index = 0
        bits = page < pages.count ? pages[page].used : 0
      }
      return nil
    }
  }

  package func makeIterator() -> Iterator { Iterator(pages: pages, bits: pages.first?.used ?? 0) }
}
