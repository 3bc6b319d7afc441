extension UnsafeBufferPointer<UInt8> {
  /// Like `lastIndex(of:)`, but it passes over eight bytes at once. A walk searches the long name of each file several
  /// times, for a slash or a dot that it mostly lacks.
  package func lastIndex(ofByte byte: UInt8) -> Int? {
    let wordBytes = MemoryLayout<UInt64>.size
    let lowBits: UInt64 = 0x0101_0101_0101_0101
    let highBits = lowBits << 7
    var end = count
    while end >= wordBytes {
      let word = UnsafeRawBufferPointer(self).loadUnaligned(fromByteOffset: end - wordBytes, as: UInt64.self)
      let differences = word ^ (lowBits &* UInt64(byte))
      let hasZeroByte = (differences &- lowBits) & ~differences & highBits != 0
      if hasZeroByte { break }
      end -= wordBytes
    }
    return self[..<end].lastIndex(of: byte)
  }
}
