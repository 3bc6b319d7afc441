/// An array in chunks of 2,040 elements, for tables of many millions.
///
/// It grows without moving its elements, so there is no stall and never an old and a new copy of the whole at once. A
/// change after a copy duplicates only one chunk: a hot snapshot costs memory only for the chunks that change
/// meanwhile.
@usableFromInline
package struct ChunkedArray<Element: Sendable>: Sendable {
  @usableFromInline package var chunks: [[Element]] = []
  @usableFromInline package var storedCount = 0

  /// With the head of an array, chunks of elements of 8, 16 or 32 bytes just fit into a power of two. For a little more,
  /// allocators take a quarter more.
  @inlinable package static var chunkCapacity: Int { 2_040 }

  /// The chunk with this index, and the place in it.
  @inlinable @inline(__always)
  package static func place(of index: Int) -> (chunk: Int, offset: Int) {
    // Without a sign, the division is a multiplication.
    let chunk = Int(bitPattern: UInt(bitPattern: index) / UInt(bitPattern: chunkCapacity))
    return (chunk, index - chunk * chunkCapacity)
  }

  @inlinable
  package init() {}

  /// Equal elements. The chunks share one storage until they change.
  @inlinable
  package init(repeating element: Element, count: Int) {
    let full = [Element](repeating: element, count: Self.chunkCapacity)
    let (fullCount, rest) = Self.place(of: count)
    chunks = [[Element]](repeating: full, count: fullCount)
    if rest > 0 { chunks.append([Element](repeating: element, count: rest)) }
    storedCount = count
  }

  @inlinable
  package var count: Int { storedCount }

  @inlinable
  package subscript(index: Int) -> Element {
    _read {
      let place = Self.place(of: index)
      yield chunks[place.chunk][place.offset]
    }
    _modify {
      let place = Self.place(of: index)
      yield &chunks[place.chunk][place.offset]
    }
  }

  @inlinable
  package mutating func append(_ element: Element) {
    let position = Self.place(of: storedCount).chunk
    if position == chunks.count {
      chunks.append([])
      // The first chunk grows by doubling, so that a small table stays small.
      if position > 0 { chunks[position].reserveCapacity(Self.chunkCapacity) }
    }
    chunks[position].append(element)
    storedCount += 1
  }

  @inlinable
  package var isEmpty: Bool { storedCount == 0 }

  /// All elements in one contiguous array.
  @inlinable
  package var contiguous: [Element] {
    var all: [Element] = []
    all.reserveCapacity(storedCount)
    for chunk in chunks { all.append(contentsOf: chunk) }
    return all
  }
}
