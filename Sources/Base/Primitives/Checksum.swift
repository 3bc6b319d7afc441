import CChecksum

/// CRC-32C (Castagnoli, reflected polynomial 0x82f63b78), eight bytes a step: with the x86-64 instruction if the
/// processor has it, otherwise with tables.
@usableFromInline
package enum CRC32C {
  /// The checksum of `bytes`, continued from `seed` (the checksum of what came before; 0 at the start), so that
  /// records can be chained: `checksum(b, seed: checksum(a)) == checksum(a + b)`.
  @inlinable
  package static func checksum(_ bytes: some Collection<UInt8>, seed: UInt32 = 0) -> UInt32 {
    bytes.withContiguousStorageIfAvailable { checksum(UnsafeRawBufferPointer($0), seed: seed) }
      ?? Array(bytes).withUnsafeBytes { checksum($0, seed: seed) }
  }

  @usableFromInline
  package static func checksum(_ bytes: UnsafeRawBufferPointer, seed: UInt32 = 0) -> UInt32 {
    hasInstruction ? ~leasehold_crc32c(~seed, bytes.baseAddress, bytes.count) : checksumByTable(bytes, seed: seed)
  }

  private static let hasInstruction = leasehold_has_crc32c() != 0

  /// The implementation for processors without the instruction.
  package static func checksumByTable(_ bytes: UnsafeRawBufferPointer, seed: UInt32) -> UInt32 {
    tables.withUnsafeBufferPointer { table in
      var crc = ~seed
      var index = 0
      while index + 8 <= bytes.count {
        let low = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: index, as: UInt32.self)) ^ crc
        let high = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: index + 4, as: UInt32.self))
        crc =
          table[7 * 256 + Int(low & 0xff)] ^ table[6 * 256 + Int((low >> 8) & 0xff)]
          ^ table[5 * 256 + Int((low >> 16) & 0xff)] ^ table[4 * 256 + Int(low >> 24)]
          ^ table[3 * 256 + Int(high & 0xff)] ^ table[2 * 256 + Int((high >> 8) & 0xff)]
          ^ table[256 + Int((high >> 16) & 0xff)] ^ table[Int(high >> 24)]
        index += 8
      }
      while index < bytes.count {
        crc = (crc >> 8) ^ table[Int(UInt8(truncatingIfNeeded: crc) ^ bytes[index])]
        index += 1
      }
      return ~crc
    }
  }

  private static let tables: [UInt32] = {
    var tables = [UInt32](repeating: 0, count: 8 * 256)
    for byte in 0..<256 {
      var crc = UInt32(byte)
      for _ in 0..<8 { crc = crc & 1 == 1 ? (crc >> 1) ^ 0x82f6_3b78 : crc >> 1 }
      tables[byte] = crc
    }
    for byte in 0..<256 {
      for row in 1..<8 {
        let previous = tables[(row - 1) * 256 + byte]
        tables[row * 256 + byte] = (previous >> 8) ^ tables[Int(previous & 0xff)]
      }
    }
    return tables
  }()
}
