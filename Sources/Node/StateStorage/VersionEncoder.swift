import Keyspace
import Primitives

/// Encodes versions as `VersionRecord` describes them, one after the other in the same memory.
package struct VersionEncoder {
  private var memory = [UInt8](repeating: 0, count: 4_096)

  /// The most that the ordinal and the fields take, without key and value: a tag, five varints and a lease.
  private static let maxFieldBytes = 8 + 1 + 5 * 10 + 8
  /// The record begins in the middle of the ordinal (see `write`).
  private static var recordOffset: Int { 8 - VersionRecord.checksumBytes }

  package init() {}

  /// - Parameter body: gets the record, which is valid until it returns.
  package mutating func encode<R, E: Error>(
    _ version: StoredVersion, at ordinal: UInt64, _ body: (UnsafeRawBufferPointer) throws(E) -> R
  ) throws(E) -> R {
    let maxBytes = Self.maxFieldBytes + version.key.count + version.value.count
    if memory.count < maxBytes { memory = [UInt8](repeating: 0, count: 2 * maxBytes) }
    let end = memory.withUnsafeMutableBytes { Self.write(version, at: ordinal, to: $0.baseAddress!) }
    return try memory.withRawBytes { (memory) throws(E) in
      try body(UnsafeRawBufferPointer(rebasing: memory[Self.recordOffset..<end]))
    }
  }

  /// Writes the ordinal in front of the fields, because the checksum covers it too. Then the checksum takes the place of
  /// the ordinal's second half. Returns where the record ends.
  private static func write(
    _ version: StoredVersion, at ordinal: UInt64, to start: UnsafeMutableRawPointer
  ) -> Int {
    var writer = RecordWriter(next: start)
    writer.fixed(ordinal)
    let lease = version.lease == 0 ? 0 : VersionRecord.leaseFlag
    switch version.kind {
    case .put: writer.byte(VersionRecord.putTag | lease)
    case .delete(let cause): writer.byte(VersionRecord.deleteTag + cause.rawValue)
    }
    writer.varint(UInt64(bitPattern: version.revision.main))
    writer.varint(UInt64(bitPattern: version.revision.sub))
    writer.varint(UInt64(version.key.count))
    writer.bytes(version.key)
    if case .put = version.kind {
      writer.varint(UInt64(bitPattern: version.revision.main &- version.createRevision))
      writer.varint(UInt64(bitPattern: version.version))
      if lease != 0 { writer.fixed(version.lease) }
      writer.bytes(version.value)
    }
    let end = writer.next - start
    let checksum = CRC32C.checksum(UnsafeRawBufferPointer(start: start, count: end))
    start.storeBytes(of: checksum.littleEndian, toByteOffset: recordOffset, as: UInt32.self)
    return end
  }
}

/// Writes the fields of a record one after the other. The caller provides enough memory.
private struct RecordWriter {
  private(set) var next: UnsafeMutableRawPointer

  init(next: UnsafeMutableRawPointer) { self.next = next }

  @inline(__always)
  mutating func byte(_ value: UInt8) {
    next.storeBytes(of: value, as: UInt8.self)
    next += 1
  }

  @inline(__always)
  mutating func fixed<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
    next.storeBytes(of: value.littleEndian, as: T.self)
    next += MemoryLayout<T>.size
  }

  @inline(__always)
  mutating func varint(_ value: UInt64) {
    var rest = value
    while rest >= 0x80 {
      byte(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    byte(UInt8(truncatingIfNeeded: rest))
  }

  @inline(__always)
  mutating func bytes(_ value: Bytes) {
    value.array.withUnsafeBytes { bytes in
      guard let start = bytes.baseAddress else { return }
      next.copyMemory(from: start, byteCount: bytes.count)
    }
    next += value.count
  }
}
