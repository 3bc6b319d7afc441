import Primitives

/// The value of `StoreLayout.marker`, the key attached to the entry's lease. It holds the granted time, so that the
/// last renewal can be computed from the lease's remaining time alone.
package struct EntryMarker: Hashable, Sendable {
  /// The generation of the entry that this lease belongs to.
  package var generation: UInt64
  /// TTL + window + jitter, or the rest of that if the lease did not begin with a use.
  package var grantedMilliseconds: Int64
  /// How long the entry had been unused when the lease was granted. It is 0 only if the lease began with a use. Any other
  /// lease is not renewed: the next hit grants a full one.
  package var idleMilliseconds: Int64
  /// The entry's own lease has ended. This one only keeps the entry because a live entry refers to it.
  package var isHold: Bool
  /// When the entry expires, on the store clock (`StoreClock`); nil if the end of the lease is the deadline.
  package var deadlineMilliseconds: Int64?

  package init(
    generation: UInt64, grantedMilliseconds: Int64, idleMilliseconds: Int64 = 0, isHold: Bool = false,
    deadlineMilliseconds: Int64? = nil
  ) {
    self.generation = generation
    self.grantedMilliseconds = grantedMilliseconds
    self.idleMilliseconds = idleMilliseconds
    self.isHold = isHold
    self.deadlineMilliseconds = deadlineMilliseconds
  }

  /// Whether the lease began with a use.
  package var isPlain: Bool { !isHold && idleMilliseconds == 0 }

  /// Version 1 has the generation and the granted time. The bits of (version - 1) say which fields follow, in this
  /// order, and whether the marker is a hold.
  private static let firstVersion: UInt8 = 1
  private static let lastVersion: UInt8 = 8
  private static let deadlineBit: UInt8 = 1
  private static let idleBit: UInt8 = 2
  private static let holdBit: UInt8 = 4

  package func encoded() -> Bytes {
    var writer = ByteWriter(reserving: 24)
    var bits: UInt8 = 0
    if deadlineMilliseconds != nil { bits |= Self.deadlineBit }
    if idleMilliseconds != 0 { bits |= Self.idleBit }
    if isHold { bits |= Self.holdBit }
    writer.writeByte(Self.firstVersion + bits)
    writer.writeVarint(generation)
    writer.writeSigned(grantedMilliseconds)
    if idleMilliseconds != 0 { writer.writeSigned(idleMilliseconds) }
    if let deadlineMilliseconds { writer.writeSigned(deadlineMilliseconds) }
    return Bytes(writer.bytes)
  }

  package init(decoding bytes: Bytes) throws(DecodingFailure) {
    var reader = ByteReader(bytes.array)
    let version = try reader.readByte()
    guard (Self.firstVersion...Self.lastVersion).contains(version) else { throw .unknownVersion(UInt64(version)) }
    let bits = version - Self.firstVersion
    generation = try reader.readVarint()
    grantedMilliseconds = try reader.readSigned()
    idleMilliseconds = bits & Self.idleBit == 0 ? 0 : try reader.readSigned()
    isHold = bits & Self.holdBit != 0
    if bits & Self.deadlineBit != 0 { deadlineMilliseconds = try reader.readSigned() }
    try reader.finish()
  }
}
