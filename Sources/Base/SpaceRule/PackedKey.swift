/// Most keys of a cache end in a hash. A packed key has the number of pairs of lower-case hex digits at its end, then what
/// comes before them, and then one byte for each pair. Equal keys have equal packed forms.
enum PackedKey {
  private static let digits = Array("0123456789abcdef".utf8)
  private static let noDigit = UInt8.max
  private static let values = (0...UInt8.max).map { digits.firstIndex(of: $0).map(UInt8.init) ?? noDigit }

  /// Lends the packed form, which needs no allocation.
  static func with<Result>(_ key: [UInt8], _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 1 + key.count) { packed in
      body(UnsafeRawBufferPointer(start: packed.baseAddress, count: pack(key, into: packed)))
    }
  }

  /// Returns the length.
  private static func pack(_ key: [UInt8], into packed: UnsafeMutableBufferPointer<UInt8>) -> Int {
    let values = values
    var start = key.count
    while start > 0, values[Int(key[start - 1])] != noDigit { start -= 1 }
    let pairs = min((key.count - start) / 2, Int(UInt8.max))
    let plain = key.count - 2 * pairs
    packed[0] = UInt8(pairs)
    for place in 0..<plain { packed[1 + place] = key[place] }
    for pair in 0..<pairs {
      let place = plain + 2 * pair
      packed[1 + plain + pair] = values[Int(key[place])] << 4 | values[Int(key[place + 1])]
    }
    return 1 + plain + pairs
  }

  static func unpack(_ packed: ArraySlice<UInt8>) -> [UInt8] {
    let digits = digits
    let pairs = Int(packed[packed.startIndex])
    return [UInt8](unsafeUninitializedCapacity: packed.count - 1 + pairs) { key, count in
      count = key.initialize(fromContentsOf: packed.dropFirst().dropLast(pairs))
      for byte in packed.suffix(pairs) {
        key[count] = digits[Int(byte >> 4)]
        key[count + 1] = digits[Int(byte & 15)]
        count += 2
      }
    }
  }
}
