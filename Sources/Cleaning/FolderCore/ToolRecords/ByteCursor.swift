/// Reads the fields of another program's file, with the highest byte of a number first. Each is nil beyond the end.
struct ByteCursor {
  private static let maxVarintBytes = 8

  private(set) var rest: ArraySlice<UInt8>

  init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

  mutating func take(_ count: Int) -> ArraySlice<UInt8>? {
    guard (0...rest.count).contains(count) else { return nil }
    defer { rest = rest.dropFirst(count) }
    return rest.prefix(count)
  }

  mutating func integer(bytes: Int) -> Int? { take(bytes)?.reduce(0) { $0 << 8 | Int($1) } }

  /// Seven bits in each byte, whose eighth says that more follow.
  mutating func varint() -> Int? {
    var number = 0
    for _ in 0..<Self.maxVarintBytes {
      guard let byte = rest.popFirst() else { return nil }
      number = number << 7 | Int(byte & 0x7f)
      if byte < 0x80 { return number }
    }
    return nil
  }
}
