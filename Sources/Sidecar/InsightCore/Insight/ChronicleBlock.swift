import Primitives

/// The chronicle's file: a ring of blocks of 4,096 bytes. A block is written as a whole, so a crash damages at most the
/// one being written, which its checksum shows. The newest block replaces the oldest.
///
/// | bytes | content |
/// |---|---|
/// | 0 to 3 | CRC-32C of the rest |
/// | 4 to 7 | `LHCR` |
/// | 8 to 9 | format version |
/// | 10 to 11 | bytes used by records |
/// | 12 to 15 | epoch of the journal to which the sequence numbers belong |
/// | 16 to 23 | number of the block, from 1 on |
/// | 24 to 27 | time of its first record, in seconds since 1970 |
/// | 28 to 31 | number of blocks in the ring |
/// | from 32 on | records |
/// | after them | the key and the cause of each eviction among them. Releases up to 0.8 have written zeros |
package struct ChronicleBlock: Sendable {
  package static let byteCount = 4_096
  static let headCount = 32
  /// 64 MiB
  package static let standardRingCount: UInt32 = 16_384
  private static let magic: UInt32 = 0x5243_484c
  /// Version 2 adds the reporters of a folder.
  private static let formatVersions: ClosedRange<UInt16> = 1...2

  package var number: UInt64
  package var epoch: UInt32
  package var begunAtSeconds: UInt32
  package var ringCount: UInt32
  package private(set) var records: [UInt8] = []
  private var notes: [UInt8] = []

  package init(number: UInt64, epoch: UInt32, begunAtSeconds: UInt32, ringCount: UInt32 = standardRingCount) {
    self.number = number
    self.epoch = epoch
    self.begunAtSeconds = begunAtSeconds
    self.ringCount = ringCount
  }

  /// The position of the block in the file.
  package var offset: Int64 { Int64(number % UInt64(ringCount)) * Int64(Self.byteCount) }

  /// Returns false if the block has no room for the record.
  mutating func append(_ record: ChronicleRecord) -> Bool {
    let count = records.count
    let notesCount = notes.count
    var writer = ByteWriter()
    swap(&writer.bytes, &records)
    record.encode(into: &writer)
    swap(&writer.bytes, &records)
    swap(&writer.bytes, &notes)
    record.encodeNote(into: &writer)
    swap(&writer.bytes, &notes)
    guard Self.headCount + records.count + notes.count <= Self.byteCount else {
      notes.removeSubrange(notesCount...)
      records.removeSubrange(count...)
      return false
    }
    return true
  }

  package func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: Self.byteCount)
    writer.writeFixed(UInt32(0))
    writer.writeFixed(Self.magic)
    writer.writeFixed(Self.formatVersions.upperBound)
    writer.writeFixed(UInt16(records.count))
    writer.writeFixed(epoch)
    writer.writeFixed(number)
    writer.writeFixed(begunAtSeconds)
    writer.writeFixed(ringCount)
    var bytes = writer.bytes + records + notes
    bytes += repeatElement(0, count: Self.byteCount - bytes.count)
    withUnsafeBytes(of: CRC32C.checksum(bytes[4...]).littleEndian) { checksum in
      for (index, byte) in checksum.enumerated() { bytes[index] = byte }
    }
    return bytes
  }

  package enum Problem: Error, Hashable, Sendable {
    /// The block was never written.
    case empty
    case damaged
    case unknownVersion(UInt16)
  }

  private struct Head {
    var checksum: UInt32
    var magic: UInt32
    var version: UInt16
    var used: UInt16

    init(_ reader: inout ByteReader) throws(DecodingFailure) {
      checksum = try reader.readFixed()
      magic = try reader.readFixed()
      version = try reader.readFixed()
      used = try reader.readFixed()
    }
  }

  package init(decoding bytes: ArraySlice<UInt8>) throws(Problem) {
    var reader = ByteReader(bytes)
    guard bytes.count == Self.byteCount, let head = try? Head(&reader) else { throw .damaged }
    if head.checksum == 0, head.magic == 0, head.used == 0 { throw .empty }
    guard head.magic == Self.magic else { throw .damaged }
    // The version comes first: another one may have another checksum.
    guard Self.formatVersions.contains(head.version) else { throw .unknownVersion(head.version) }
    guard CRC32C.checksum(bytes.dropFirst(4)) == head.checksum else { throw .damaged }
    do {
      epoch = try reader.readFixed()
      number = try reader.readFixed()
      begunAtSeconds = try reader.readFixed()
      ringCount = try reader.readFixed()
      records = Array(try reader.readSlice(count: UInt64(head.used)))
      notes = Array(bytes.dropFirst(Self.headCount + records.count))
    } catch { throw .damaged }
    guard ringCount > 0 else { throw .damaged }
  }

  /// Whether the bytes of this number are anywhere among the records. It is much faster than to read them.
  func contains(_ number: UInt64) -> Bool {
    records.withUnsafeBytes { bytes in
      var offset = 0
      while offset + 8 <= bytes.count {
        if bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self) == number.littleEndian { return true }
        offset += 1
      }
      return false
    }
  }

  /// Calls `body` with each record. A record of an unknown kind ends the block.
  package func forEach(_ body: (ChronicleRecord) -> Void) {
    var reader = ByteReader(records)
    var noteReader = ByteReader(notes)
    while !reader.isAtEnd, var record = try? ChronicleRecord(decoding: &reader) {
      // The records are of use without their notes.
      do { try record.decodeNote(from: &noteReader) } catch { noteReader = ByteReader([UInt8]()) }
      body(record)
    }
  }
}

/// Collects records into blocks, and gives out those that have to be written.
package struct ChroniclePages: Sendable {
  private var open: ChronicleBlock?
  private var isDirty = false
  private var full: [ChronicleBlock] = []
  package private(set) var nextNumber: UInt64
  package let ringCount: UInt32
  package var epoch: UInt32
  /// Blocks that were dropped because nobody has written them in time.
  package private(set) var lostCount = 0

  /// Sixteen megabytes of blocks wait at most.
  private static let maxWaiting = 4_096

  package init(nextNumber: UInt64 = 1, epoch: UInt32, ringCount: UInt32 = ChronicleBlock.standardRingCount) {
    self.nextNumber = nextNumber
    self.epoch = epoch
    self.ringCount = ringCount
  }

  package mutating func append(_ record: ChronicleRecord) {
    if open?.epoch == epoch, open?.append(record) == true {
      isDirty = true
      return
    }
    if let open { full.append(open) }
    if full.count > Self.maxWaiting {
      full.removeFirst()
      lostCount += 1
    }
    var block = ChronicleBlock(
      number: nextNumber, epoch: epoch, begunAtSeconds: record.atSeconds, ringCount: ringCount)
    // The largest record fits into an empty block.
    isDirty = block.append(record)
    open = block
    nextNumber += 1
  }

  /// The blocks that have changed since the last call, in order. The last one may change again.
  package mutating func takeChanged() -> [ChronicleBlock] {
    defer {
      full = []
      isDirty = false
    }
    guard isDirty, let open else { return full }
    return full + [open]
  }

  package var hasChanged: Bool { isDirty || !full.isEmpty }
}
