extension Array {
  /// The elements in order, in parts of at most `size`.
  @inlinable package func parts(of size: Int) -> [ArraySlice<Element>] {
    stride(from: 0, to: count, by: size).map { self[$0..<Swift.min($0 + size, count)] }
  }
}
