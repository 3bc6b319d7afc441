import Primitives
import SidecarCore

/// An event in the life of an entry, as the chronicle keeps it. The entry is known by the hash of its key. Times are in
/// seconds since 1970.
package struct ChronicleRecord: Hashable, Sendable {
  package enum Event: Hashable, Sendable {
    /// `refs` are the hashes of the entries that it refers to. Only with these is its own key stored.
    case registered(Reporter, CompactSize, key: Bytes?, refs: [UInt64])
    /// Uses that the same hook reports shortly afterwards are left out.
    case used(Reporter)
    case evicted(EvictionReason, generation: UInt64, sequence: UInt64, CompactSize, idleSeconds: UInt64)
    /// The eviction was cancelled.
    case revived(generation: UInt64)
    /// A subscriber has acknowledged all evictions up to this number. Such a record belongs to no entry.
    case acknowledged(String, through: UInt64)
  }

  /// What a block keeps of an eviction after its records.
  package struct Note: Hashable, Sendable {
    package let key: Bytes
    package let cause: EvictionCause?

    package init(_ key: Bytes, cause: EvictionCause?) {
      self.key = key
      self.cause = cause
    }
  }

  package var hash: UInt64
  package var atSeconds: UInt32
  package var event: Event
  /// Nil unless it is an eviction, and for those that a release up to 0.8 has recorded.
  package var note: Note?

  package init(_ hash: UInt64, at seconds: UInt32, _ event: Event, note: Note? = nil) {
    self.note = note
    self.hash = hash
    atSeconds = seconds
    self.event = event
  }

  /// More references than these are not stored.
  package static let maxRefs = 64

  /// The lower four bits of the first byte are the kind, the upper ones a reporter or a reason.
  func encode(into writer: inout ByteWriter) {
    func begin(_ kind: UInt8, _ detail: UInt8 = 0) {
      writer.writeByte(kind | detail << 4)
      writer.writeFixed(atSeconds)
      writer.writeFixed(hash)
    }
    switch event {
    case .registered(let reporter, let size, let key, let refs):
      begin(0, reporter.rawValue)
      writer.writeSigned(size.bytes)
      writer.writeCount(refs.count)
      if refs.isEmpty { return }
      writer.writeBytes(key ?? Bytes())
      for ref in refs { writer.writeFixed(ref) }
    case .used(let reporter): begin(1, reporter.rawValue)
    case .evicted(let reason, let generation, let sequence, let size, let idle):
      begin(2, reason.rawValue)
      writer.writeVarint(generation)
      writer.writeVarint(sequence)
      writer.writeSigned(size.bytes)
      writer.writeVarint(idle)
    case .revived(let generation):
      begin(3)
      writer.writeVarint(generation)
    case .acknowledged(let subscriber, let through):
      begin(4)
      writer.writeText(subscriber)
      writer.writeVarint(through)
    }
  }

  init(decoding reader: inout ByteReader) throws(DecodingFailure) {
    let at = reader.offset
    let first = try reader.readByte()
    let detail = first >> 4
    atSeconds = try reader.readFixed()
    hash = try reader.readFixed()
    switch first & 0x0f {
    case 0:
      let reporter = try Self.reporter(detail, at)
      let size = CompactSize(try reader.readSigned())
      let count = try reader.readCount(minimumSize: 8)
      let key = count > 0 ? try reader.readBytes() : nil
      var refs: [UInt64] = []
      for _ in 0..<count { refs.append(try reader.readFixed()) }
      event = .registered(reporter, size, key: key, refs: refs)
    case 1: event = .used(try Self.reporter(detail, at))
    case 2:
      guard let reason = EvictionReason(rawValue: detail) else {
        throw .malformed(offset: at, "an unknown eviction reason")
      }
      event = .evicted(
        reason, generation: try reader.readVarint(), sequence: try reader.readVarint(),
        CompactSize(try reader.readSigned()), idleSeconds: try reader.readVarint())
    case 3: event = .revived(generation: try reader.readVarint())
    case 4: event = .acknowledged(try reader.readText(), through: try reader.readVarint())
    default: throw .malformed(offset: at, "an unknown kind of record")
    }
  }

  /// Zeros, with which a block is filled up, stand for an eviction without a note.
  func encodeNote(into writer: inout ByteWriter) {
    guard case .evicted = event else { return }
    guard let note else { return writer.writeCount(0) }
    writer.writeBytes(note.key)
    EvictionCause.encode(note.cause, into: &writer)
  }

  mutating func decodeNote(from reader: inout ByteReader) throws(DecodingFailure) {
    guard case .evicted = event, !reader.isAtEnd else { return }
    let key = try reader.readBytes()
    if !key.isEmpty { note = Note(key, cause: try EvictionCause.decode(from: &reader)) }
  }

  private static func reporter(_ number: UInt8, _ offset: Int) throws(DecodingFailure) -> Reporter {
    guard let reporter = Reporter(rawValue: number) else { throw .malformed(offset: offset, "an unknown reporter") }
    return reporter
  }
}
