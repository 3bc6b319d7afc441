import CPrefetch

extension Array {
  /// Begins to load an element into the processor's cache, and does not wait for it. The index is not checked.
  @inlinable @inline(__always)
  package func prefetch(at index: Int) {
    withUnsafeBufferPointer { leasehold_prefetch($0.baseAddress?.advanced(by: index), MemoryLayout<Element>.size) }
  }
}

extension ChunkedArray {
  /// Begins to load an element into the processor's cache, and does not wait for it.
  @inlinable @inline(__always)
  package func prefetch(at index: Int) {
    let place = Self.place(of: index)
    chunks[place.chunk].prefetch(at: place.offset)
  }
}
